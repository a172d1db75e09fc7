// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields that backup jobs and snapshot jobs share; see model/storage/job.ts. */
import { Runstate } from "../model/enums.ts";
import { isTimeZone } from "../model/storage/retention.ts";
import { enumeration, flag, int32, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

const count = (what: string) => int32(`Keep the latest one of this many ${what}`, 9_999).optional();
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
export const JOB_SETTINGS = {
  selector: SelectorSchema.openapi({ description: "Filters as in VmList; none selects all VMs" }),
  exclude: z.array(Uuid).max(1_000).openapi({ description: "VMs that are left out" }),
  schedule: text("02:30, mon-fri 21:00, or five cron fields").max(200),
  timezone: text("The IANA time zone of the schedule and of retention"),
  keep: KeepSchema,
  enabled: flag("Whether it runs"),
};

/** What the server adds. */
export const JOB_RECORD = {
  name: text("Its name"),
  since: timestamp("When its schedule took effect"),
  requested: timestamp("When an extra run was last requested"),
};

/** For requests. Strict, because a misspelt key would delete data. */
export const RETENTION_FIELDS = {
  keep: KeepSchema.strict(),
  timezone: text("An IANA time zone").refine(isTimeZone, "must be a time zone such as Europe/Berlin"),
};
