// SPDX-License-Identifier: GPL-2.0-or-later
import { EffectsSchema } from "./effects.ts";
import { int32, text, timestamp, Uuid } from "./fields.ts";
import { ProblemSchema } from "./problem.ts";
import * as z from "./zod.ts";
import { MessageFieldsSchema } from "./message_fields.ts";

/** Operations as JSON, between hosts and for clients. */

export const OPERATION_STATES = ["running", "completed", "failed", "cancelled"] as const;
export type OperationState = (typeof OPERATION_STATES)[number];

/** The fields of every operation, in JSON and in files. */
export const OPERATION_FIELDS = {
  /** Contains the id of its host: see host_id.ts. */
  id: Uuid.openapi({ description: "Its id, as in X-VirtX-Operation" }),
  op: text("The operationId of the request").openapi({ example: "VmCreate" }),
  vm: Uuid.openapi({ description: "The VM, also while it is being created" }),
  host: Uuid.openapi({ description: "The host that carries it out" }),
  state: z.enum(OPERATION_STATES),
  started: timestamp("Start"),
  ended: timestamp("End; 0 while it is running"),
  /** Stored operations may lack it. */
  by: text("Who requested it: the name of a token, or `local` on the host's unix socket").optional(),
  vmname: text("The name that the VM had then").optional(),
  action: text("What it does, if `op` does not say it all: force-off, clone").optional(),
  objects: z.array(
    z.object({
      kind: text("vm, pool, image or backup target"),
      name: text("The name that it had then"),
      uuid: Uuid.optional(),
    }).openapi("OperationObject"),
  ).readonly().optional().openapi({
    description: "What it works on if that is not one VM: the first 20 VMs of a batch, or an image",
  }),
  effects: EffectsSchema,
  objectcount: int32("How many objects it has in all").optional(),
  route: text("The request that a batch sends, if it is the same for all of its VMs").optional(),
};
export type OperationFields = z.DataOf<z.ZodObject<typeof OPERATION_FIELDS>>;

const ProgressSchema = z.object({
  total: z.int().openapi({ description: "MiB to be sent or written" }),
  done: z.int().openapi({
    description: "MiB that are done. It can decrease, since a guest continues to write",
  }),
  rate: z.number().openapi({ description: "MiB/s; 0: not known" }),
  timeleft: z.int().openapi({ description: "Milliseconds; 0: not known" }),
  waitsfor: text("What has to happen before it goes on. Missing if it does not wait").optional(),
  target: Uuid.optional().openapi({ description: "The host to which a migration leads" }),
}).openapi("OperationProgress");

export const TrackedOperationSchema = z.object({
  ...OPERATION_FIELDS,
  error: ProblemSchema.optional().openapi({
    description:
      "Why it failed, or what was cancelled. In a completed operation, why a step after the change failed, " +
      "such as the start of a new VM",
  }),
  result: z.unknown().optional().openapi({
    description:
      "Its result: the UUID for VmCreate, the host for VmMigrate, and possibly a warning for VmUpdate " +
      "and VmDelete",
  }),
  warning: text("What may surprise although it succeeded").optional(),
  warning_fields: MessageFieldsSchema,
  progress: ProgressSchema.optional().openapi({
    description:
      "The progress of a running operation, if known: for migrations, thick disks, and a start that waits. " +
      "Only OperationGet and `progress` events have it",
  }),
}).openapi("TrackedOperation", {
  description: "A change that a client requested. It is kept for a day after its end",
});
export type TrackedOperationJson = z.output<typeof TrackedOperationSchema>;

export const OperationListSchema = z.object({
  items: z.array(TrackedOperationSchema),
  missing: z.array(z.object({
    host: Uuid,
    name: text("Its name"),
    reason: text("Why its operations are missing"),
  })).openapi({ description: "Active hosts whose operations may be missing" }),
}).openapi("OperationList");
export type OperationListJson = z.output<typeof OperationListSchema>;
