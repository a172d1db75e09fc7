// SPDX-License-Identifier: GPL-2.0-or-later
import {
  DEFAULT_DRAIN,
  type Drain,
  DRAIN_PHASES,
  DRAIN_PURPOSES,
  DRAIN_STATES,
  type DrainOptions,
  type HostActivity,
} from "../model/cluster/drain.ts";
import { MessageFieldsSchema } from "./message_fields.ts";
import { flag, int16, int32, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

const OPTIONS = {
  purpose: z.enum(DRAIN_PURPOSES).default(DEFAULT_DRAIN.purpose).openapi({
    description: "repair moves all VMs; upgrade leaves those that are off",
  }),
  deadline: int32("Seconds after which nothing more is begun, and migrations end", 86_400, 1)
    .default(DEFAULT_DRAIN.deadline),
  parallel: int16("Migrations at a time", 16, 1).default(DEFAULT_DRAIN.parallel),
  pertarget: int16("Migrations at a time to one host", 16, 1).default(DEFAULT_DRAIN.pertarget),
  bandwidth: int32("The limit for each migration, MiB/s; 0 for none").default(0),
  connections: int16("Parallel connections for each migration, unless it may use post-copy", 64).optional(),
  postcopy: flag("Allow post-copy for all VMs").default(false),
  shutdown: flag("Shut down guests that cannot migrate live, unless their policy is keep-running").default(
    false,
  ),
  force: flag("Power off a guest that may be shut down and does not obey").default(false),
  ignore_memory: flag("Also use hosts that lack the memory, if no other fits").optional(),
  copy_disks: flag("Take disks in local pools along, and bring them back with the resume").optional(),
  reboot: flag("Reboot the host if no guest is left, and resume it afterwards").default(false),
};

export const DrainOptionsSchema = z.strictObject(OPTIONS).openapi("DrainOptions") satisfies z.ZodType<
  DrainOptions
>;

/** A drain in answers, and in the file of its host. Unknown fields are dropped. */
export const DrainSchema = z.object({
  phase: z.enum(DRAIN_PHASES),
  options: z.object(OPTIONS).openapi("DrainSettings"),
  by: text("Who has asked for the present phase"),
  started: timestamp("When the draining or the resuming began"),
  ended: timestamp("When it ended"),
  bringback: flag("Whether the resume brings back the VMs that have moved"),
  problem: text("What went wrong for the whole host, or empty"),
  vms: z.array(z.object({
    vm: Uuid,
    name: text("The name of the VM"),
    state: z.enum(DRAIN_STATES).openapi({ description: "A step, or from moved on an outcome" }),
    host: Uuid.openapi({ description: "Where it is, or is going" }),
    reason: text("Why it has not simply moved, or empty"),
    reason_fields: MessageFieldsSchema,
    interrupted: flag("Whether the drain has shut it down, and has not started it again yet"),
  })),
}) satisfies z.ZodType<Drain>;

const HostActivitySchema = z.object({
  guests: int32("How many guests its libvirt has now, including paused ones and those of other tools"),
  operations: int32("How many operations it is running, such as copies of disks and backups"),
  unknown: text("Why the guests could not be counted").optional(),
}).openapi("HostActivity", {
  description: "What a reboot of the host would interrupt",
}) satisfies z.ZodType<HostActivity>;

/** A drain as its host reports it. */
export const DrainReportSchema = DrainSchema.extend({
  guests: z.array(text("The name of a guest that is on the host now")),
  activity: HostActivitySchema.optional(),
}).openapi("Drain");
