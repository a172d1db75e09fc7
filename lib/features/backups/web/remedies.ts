// SPDX-License-Identifier: GPL-2.0-or-later
import type { RemedyControls } from "../../../page/parts/remedy_control.ts";
import { form, rowButton, screen } from "../../../page/remedies/kinds.ts";
import { ADD_TARGET } from "./backup_targets.tsx";
import { INVITE_VAULT } from "./vault_forms.ts";

export const REMEDIES: RemedyControls = {
  "backup job set": rowButton("Edit job", "backups/jobs", "Edit"),
  "backup list": screen("Backups", "backups/list"),
  "backup target add": form(ADD_TARGET),
  "backup target add --trust-file": rowButton(
    "Replace credentials",
    "backups/targets",
    "Replace credentials",
  ),
  "backup target adopt": rowButton("Adopt backups", "backups/targets", "Browse"),
  "backup target check": rowButton("Check target", "backups/targets", "Check"),
  "backup target set": rowButton("Edit target", "backups/targets", "Edit"),
  "backup update --protected": screen("Backups", "backups/list"),
  "vault accept": rowButton("Review VMs", "backups/vaults", "Show VMs"),
  "vault invite": form(INVITE_VAULT),
  "vault list": screen("Vaults", "backups/vaults"),
  "vault pull": rowButton("Pull now", "backups/vaults", "Pull"),
  "vault update": rowButton("Edit source", "backups/vaults", "Edit"),
};
