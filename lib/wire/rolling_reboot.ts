// SPDX-License-Identifier: GPL-2.0-or-later
import { DrainOptionsSchema, DrainSchema } from "./drains.ts";
import { flag, list, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

export const RollingRebootOptionsSchema = DrainOptionsSchema.omit({ purpose: true, reboot: true }).extend({
  hosts: list(Uuid, 1_000, "The hosts, in their order. By default all, and the one that is asked comes last"),
  endmaintenance: flag("Also reboot hosts that are in maintenance, which ends it").default(false),
  attended: flag("Each host after the first waits for a RollingRebootContinue, so it ends with its client")
    .optional(),
}).openapi("RollingRebootOptions");
export type RollingRebootOptions = z.output<typeof RollingRebootOptionsSchema>;

/** The last rolling reboot, in answers and on the shared storage. */
export const RollingRebootSchema = z.object({
  id: Uuid,
  state: z.enum(["running", "completed", "failed", "cancelled"]),
  problem: text("Why it has failed, or empty"),
  coordinator: Uuid.openapi({ description: "The host that carries it out" }),
  by: text("Who has asked for it"),
  started: timestamp("When it began"),
  ended: timestamp("When it ended; 0 while it runs"),
  expires: timestamp("It fails if its coordinator has not taken the next step by then"),
  options: DrainSchema.shape.options,
  endmaintenance: flag("Whether it also reboots hosts that are in maintenance"),
  allowed: z.int().optional().openapi({ description: "If it is attended: how many hosts may begin" }),
  hosts: z.array(
    z.object({
      host: Uuid,
      name: text("The name of the host"),
      state: z.enum(["waiting", "starting", "draining", "rebooting", "resuming", "done", "failed"]).openapi({
        description: "From draining on, HostDrainGet has the details",
      }),
      previous: timestamp("From starting on: the started of the host's drain before this one, or 0")
        .optional(),
    }).openapi("RebootedHost"),
  ),
}).openapi("RollingReboot");
export type RollingReboot = z.DataOf<typeof RollingRebootSchema>;
