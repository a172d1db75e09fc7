// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { AllServers } from "./all_servers.tsx";
import { ADD_REMOTE, INVITE_REMOTE, Remotes } from "./remotes.tsx";
import { REPLICATE } from "./replica_forms.tsx";
import { Replicas } from "./replicas.tsx";
import { RemoteVms } from "./remote_vms.tsx";
import { PAIRED_SERVERS } from "./move.ts";
import { useReplicaPoints } from "./restore_points.tsx";
import { REMEDIES } from "./remedies.ts";

export const TABS: FeatureTabs = {
  remedies: REMEDIES,
  pointSources: [useReplicaPoints],
  pairedServers: PAIRED_SERVERS,
  serverKinds: [{
    title: "A second server",
    gives: "VMs move between the two, and each can keep replicas that take over if the other one dies.",
    needs: "It needs no shared storage. Invite it here, and accept the invitation there.",
    offers: [INVITE_REMOTE, ADD_REMOTE],
  }],
  tabs: [
    {
      path: "servers/overview",
      title: "All servers",
      Screen: AllServers,
      command: "remote overview",
      keywords: "other shared remote server VMs problems",
      needs: "all VMs",
    },
    {
      path: "replication/replicas",
      title: "Replicas",
      Screen: Replicas,
      command: "replica list",
      keywords: "switchover promote failback disaster recovery second site",
      needs: "admin",
      forms: [[REPLICATE, "vm replicate"]],
    },
    {
      path: "replication/remotes",
      title: "Remotes",
      Screen: Remotes,
      command: "remote list",
      keywords: "pair other cluster site",
      needs: "admin",
      forms: [[INVITE_REMOTE, "remote invite"], [ADD_REMOTE, "remote add"]],
    },
    {
      path: "replication/vms",
      title: "VMs at remotes",
      Screen: RemoteVms,
      command: "remote vms",
      keywords: "release reserved moved switched over",
      needs: "admin",
    },
  ],
};
