// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../../model/enums.ts";
import { enumeration, flag, int32, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

const count = (what: string) => int32(`Keep the latest backup of this many ${what}`, 9_999).optional();
const State = enumeration("Runstate", "State of a VM", Runstate).optional();

export const KeepSchema = z.object({
  last: count("runs"),
  daily: count("days"),
  weekly: count("weeks"),
  monthly: count("months"),
  yearly: count("years"),
});

export const SelectorSchema = z.object({
  name: text("Part of the name").optional(),
  host: Uuid.optional(),
  runstate: State,
  lastrunstate: State,
  vlanid: int32("VLAN id, or 0 for VMs without one").optional(),
  custom: z.object({ name: z.string(), value: z.string() }).optional(),
});

/** What an administrator sets. */
export const JobSettingsSchema = z.object({
  selector: SelectorSchema.openapi({ description: "Filters as in VmList; none selects all VMs" }),
  exclude: z.array(Uuid).max(1_000).openapi({ description: "VMs that are left out" }),
  schedule: text("02:30, mon-fri 21:00, or five cron fields").max(200),
  timezone: text("The IANA time zone of the schedule and of retention"),
  pool: text("The path of a file pool"),
  keep: KeepSchema,
  bandwidth: int32("MiB/s for each backup; 0: unlimited", 1_000_000),
  parallel: int32("Backups at a time on each host", 16, 1),
  maxhosts: int32("Hosts that run it at a time; 0: all", 64),
  target: text("The off-site target that gets its backups, or empty"),
  allowstall: flag("Back up without staging space, although a hung pool then stalls the guest").optional(),
  enabled: flag("Whether it runs"),
});

export const StoredJobSchema = JobSettingsSchema.extend({
  name: text("Its name"),
  since: timestamp("When its schedule took effect"),
  requested: timestamp("When an extra run was last requested"),
});
export type StoredJob = z.DataOf<typeof StoredJobSchema>;
