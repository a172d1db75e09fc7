// SPDX-License-Identifier: GPL-2.0-or-later
import type { RemedyControls } from "../../../page/parts/remedy_control.ts";
import { form, rowButton, screen } from "../../../page/remedies/kinds.ts";
import { INVITE_REMOTE } from "./remotes.tsx";
import { REPLICATE_MATCHING } from "./replica_forms.tsx";

const REMOTES = "replication/remotes";
const REPLICAS = "replication/replicas";

export const REMEDIES: RemedyControls = {
  "remote confirm-down": rowButton("Confirm down", REMOTES, "Confirm down"),
  "remote invite": form(INVITE_REMOTE),
  "remote list": screen("Remotes", REMOTES),
  "remote update": rowButton("Edit remote", REMOTES, "Edit"),
  "remote update --remove-selector": rowButton("Remove selector", REMOTES, "Remove selector"),
  "replica delete": rowButton("End replication", REPLICAS, "End replication"),
  "replica failback": rowButton("Fail back", REPLICAS, "Fail back"),
  "replica get": screen("Replicas", REPLICAS),
  "replica promote": rowButton("Promote", REPLICAS, "Promote"),
  "replica sync": rowButton("Sync", REPLICAS, "Sync"),
  "replica verify": rowButton("Verify replica", REPLICAS, "Verify"),
  "vm release": screen("Release under VMs at remotes", "replication/vms"),
  "vm replicate": rowButton("Replication settings", REPLICAS, "Edit"),
  "vm replicate --exclude": form(REPLICATE_MATCHING),
  "vm switchover": rowButton("Switch over", REPLICAS, "Switch over"),
};
