// SPDX-License-Identifier: GPL-2.0-or-later
import type { Admission } from "../cluster/admission.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { type OtherHost, Recertification } from "../cluster/recertification.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { requestAdoption } from "../peers/http_renewal.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { delay } from "../std/delay.ts";
import { openSigner } from "./admission.ts";
import type { Ca } from "./ca.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";

/** What {@link openRecertification} needs of the other parts. */
export type RecertificationParts =
  & Pick<
    LocalHost & OtherHosts & VmManagement,
    "hostUuid" | "inventory" | "cluster" | "peers" | "hosts"
  >
  & {
    readonly credentials: CurrentCredentials;
    readonly admission: Admission;
    readonly ca: Ca;
  };

/** Constructs what replaces the cluster's authority. */
export function openRecertification(
  context: StartContext,
  parts: RecertificationParts,
): Recertification {
  const { config, clock, log } = context;
  const { credentials, admission, ca, peers, hosts } = parts;
  return new Recertification({
    ca: ca.authority,
    signer: openSigner(context, ca),
    credentials,
    others: () => {
      if (config.serfRpc === null) return [];
      if (hosts.isComplete) return othersOf(parts);
      throw new VirtxError(
        "unavailable",
        "the CA holder has just started, and does not know all others yet",
      );
    },
    hasNewcomer: () => admission.hasNewcomer,
    adopt: (peer, authorities) => requestAdoption(peers, peer, authorities),
    pause: (ms) => delay(ms, context.signal).then(() => true, () => false),
    clock,
    log,
  });
}

/** All hosts but this one that were not removed: those that Serf knows, and those that it has forgotten. */
export function othersOf(
  { hostUuid, inventory, cluster, credentials }: Pick<RecertificationParts, "hostUuid" | "credentials"> & {
    readonly inventory: Pick<Inventory, "hosts">;
    readonly cluster: Pick<Cluster, "hosts">;
  },
): readonly OtherHost[] {
  const others = new Map<string, OtherHost>();
  for (const { uuid, def: { name } } of inventory.hosts()) others.set(uuid, { name, peer: undefined });
  for (const { peer, cstate } of cluster.hosts()) {
    others.set(peer.uuid, { name: peer.name, peer: cstate === HostState.active ? peer : undefined });
  }
  return [...others].filter(([uuid]) => uuid !== hostUuid && !credentials.isOut(uuid)).map(([, host]) =>
    host
  );
}
