// SPDX-License-Identifier: GPL-2.0-or-later
import type { Effect } from "../model/effect.ts";
import { flag, int32, text, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

const EffectSchema = z.object({
  change: text(
    "gains or loses; lacks if none of the kind is left; keeps for a network that the VM's new team may not " +
      "use; shares for backups and snapshots that this team gets; widens if a holder gains a right; unknown " +
      "if effects may be missing",
  ),
  kind: text(
    "backup-job, snapshot-job, firewall-group, port-forward, replication, stack, ha, placement-rule, " +
      "host-tag or team; network for keeps; backup or snapshot for shares; for widens: role, vms, view, hosts, " +
      "more-hosts, network, firewall-group, file-restore, web-ui, granting, sso-login, " +
      "vms-quota, vcpus-quota, memory-quota or disk-quota",
  ),
  name: text(
    "The name of the object. Empty if it has none, or if a private scope may not know it. For widens: the " +
      "role, selection, grant or limit; empty means all, or no limit",
  ),
  holder: text("For widens: team:NAME, token:NAME, user:NAME, group:NAME or remote:NAME; empty for all")
    .optional(),
  team: text("The new team, for keeps and shares").optional(),
  deleted: flag("Whether the VMs lose it because they are deleted").optional(),
  vms: z.array(z.object({ name: text("Its name after the change"), uuid: Uuid.optional() })).readonly()
    .openapi({ description: "The first ten VMs by name. One that the change creates has no UUID" }),
  vmcount: int32("How many VMs are affected"),
}).openapi("Effect") satisfies z.ZodType<Effect>;

export const EffectsSchema = z.array(EffectSchema).readonly().optional().openapi({
  description: "What VMs gain or lose outside their definitions, and who gains rights",
});
