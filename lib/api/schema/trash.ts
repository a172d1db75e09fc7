// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../wire/zod.ts";
import { MessageListFieldsSchema } from "../../wire/message_fields.ts";
import { TRASH_KINDS } from "../../model/storage/trash.ts";
import { flag, hostWish, int32, text, timestamp, Uuid } from "../../wire/fields.ts";

/** Deleted VMs and their files as JSON. */

const TrashedFileSchema = z.object({
  path: text("Its original path"),
  state: z.enum(["kept", "missing", "foreign"]).openapi({
    description: "foreign: not the deleted file but another one, which nobody wanted to delete",
  }),
  unseen: flag(
    "Set if the answering host lacks its pool, such as a local one of the entry's host. Its state and size " +
      "are then those that were recorded",
  ).optional(),
}).openapi("TrashedFile");

const StateSchema = z.array(z.enum(["variables", "tpm"]));

const TrashedVmSchema = z.object({
  id: Uuid.openapi({ description: "Its id" }),
  vm: text("UUID of the VM; empty: unknown"),
  name: text("The VM's name"),
  host: text("UUID of the host that deleted it; empty: unknown"),
  deleted: timestamp("When"),
  until: timestamp("When it may be removed"),
  definition: flag("Whether the VM itself was deleted, so that it can be defined again"),
  kind: z.enum(TRASH_KINDS).optional().openapi({
    description:
      "vm: a deleted VM. disks: removed or moved disks. restore, undo: what a restore in place or " +
      "its undo has replaced. leftover: UEFI variables and TPM state for disks outside the trash, which " +
      "only expire if a change of firmware or keys has replaced them. TrashUndo takes the last three",
  }),
  custom: z.array(z.object({ name: z.string(), value: z.string() })).optional().openapi({
    description: "The custom fields of that definition",
  }),
  pruned: flag("Whether apply has pruned the VM. Missing if the host that deleted it did not record that")
    .optional(),
  size: int32("Its size on the storage, MiB"),
  pools: z.array(
    z.object({ pool: text("Its path"), size: int32("What emptying the entry frees there, MiB") }),
  )
    .optional().openapi({
      description: "The pools of the answering host in which it has disks",
    }),
  files: z.array(TrashedFileSchema),
  state: StateSchema.optional().openapi({ description: "Whether it has UEFI variables and TPM state" }),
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
  vm: Uuid.optional().openapi({ description: "Only the entries of this VM, and those that cannot be read" }),
  vmname: z.string().optional().openapi({
    description: "Only the entries that record this name, and those that cannot be read",
  }),
});

export const TrashEmptyQuery = z.strictObject({
  host: Uuid.optional().openapi({ description: "The host that deletes it, for an entry in a local pool" }),
  force: z.enum(["true", "false"]).optional().openapi({
    description: "Also remove files that nobody wanted to delete, and entries that cannot be read",
  }),
});

export const TrashRestoreOptionsSchema = z.strictObject({
  host: hostWish("Host to define the VM on, or empty for the host that receives the request"),
  name: text(
    "Another name for a deleted VM, after which its files get new paths. If a VM has its UUID, it also gets a " +
      "new UUID and new MAC addresses",
  ).optional(),
  remove_nets: z.array(z.string().max(17)).optional().openapi({
    description: "MAC addresses of NICs to leave out, such as those on networks that a team was not granted",
  }),
}).openapi("TrashRestoreOptions");

export const RestoredVmSchema = z.object({
  vm: text("UUID of the VM that was defined again, or empty"),
  files: z.array(z.string()).openapi({ description: "The restored files" }),
  warnings: z.array(z.string()).openapi({ description: "What could not be restored as it was" }),
  warnings_fields: MessageListFieldsSchema,
}).openapi("RestoredVm");

export const TrashUndoSchema = z.object({
  vm: Uuid,
  disks: z.array(z.object({
    id: text("The disk's ID"),
    present: text("The path that the VM loses; empty: the disk is attached again"),
    earlier: text("The path that the VM gets; empty: the restore had added the disk"),
  })),
  state: StateSchema.openapi({ description: "Whether UEFI variables and TPM state are swapped too" }),
  entry: text("The new entry with what the VM has lost, which undoes this; empty: none, or a dry run"),
  warnings: z.array(z.string()),
  warnings_fields: MessageListFieldsSchema,
}).openapi("TrashUndo");

export const EmptiedTrashSchema = z.object({
  emptied: z.array(Uuid),
  left: z.array(z.object({ id: Uuid, reason: text("Why it was kept") })),
}).openapi("EmptiedTrash");
