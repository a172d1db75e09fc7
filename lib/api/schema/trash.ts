// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../wire/zod.ts";
import { flag, hostWish, int32, text, timestamp, Uuid } from "../../wire/fields.ts";

/** Deleted VMs and their files as JSON. */

const TrashedFileSchema = z.object({
  path: text("Its original path"),
  state: z.enum(["kept", "missing", "foreign"]).openapi({
    description: "foreign: not the deleted file but another one, which nobody wanted to delete",
  }),
}).openapi("TrashedFile");

const TrashedVmSchema = z.object({
  id: Uuid.openapi({ description: "Its id" }),
  vm: text("UUID of the VM; empty: unknown"),
  name: text("The VM's name"),
  host: text("UUID of the host that deleted it; empty: unknown"),
  deleted: timestamp("When"),
  until: timestamp("When it may be removed"),
  definition: flag("Whether the VM itself was deleted, so that it can be defined again"),
  custom: z.array(z.object({ name: z.string(), value: z.string() })).optional().openapi({
    description: "The custom fields of that definition",
  }),
  size: int32("Its size on the storage, MiB"),
  files: z.array(TrashedFileSchema),
  busy: flag("Whether a host is working on it"),
  damage: text("Why the entry is incomplete, or empty"),
}).openapi("TrashedVm", { description: "What one change has deleted" });

export const TrashListSchema = z.object({
  hours: z.number().openapi({
    description: "How long the answering host keeps what is deleted there; 0: not at all",
  }),
  items: z.array(TrashedVmSchema).openapi({ description: "Oldest first" }),
}).openapi("TrashList");

export const TrashListQuery = z.strictObject({
  host: Uuid.optional().openapi({ description: "The host that is to answer. All see the same trash" }),
});

export const TrashEmptyQuery = z.strictObject({
  force: z.enum(["true", "false"]).optional().openapi({
    description: "Also remove files that nobody wanted to delete, and entries that cannot be read",
  }),
});

export const TrashRestoreOptionsSchema = z.strictObject({
  host: hostWish("Host to define the VM on, or empty for the host that receives the request"),
}).openapi("TrashRestoreOptions");

export const RestoredVmSchema = z.object({
  vm: text("UUID of the VM that was defined again, or empty"),
  files: z.array(z.string()).openapi({ description: "The restored files" }),
  warnings: z.array(z.string()).openapi({ description: "What could not be restored as it was" }),
}).openapi("RestoredVm");

export const EmptiedTrashSchema = z.object({
  emptied: z.array(Uuid),
  left: z.array(z.object({ id: Uuid, reason: text("Why it was kept") })),
}).openapi("EmptiedTrash");
