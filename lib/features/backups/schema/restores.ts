// SPDX-License-Identifier: GPL-2.0-or-later
import { isPoolPath } from "../../../model/definition/new_paths.ts";
import { normaliseField, normaliseNet } from "../../../model/definition/normalise.ts";
import { CUSTOM_FIELDS_MAX, EXTRA_DISKS_MAX, NETS_MAX } from "../../../model/limits.ts";
import { DISK_ACTIONS } from "../model/restore/plan.ts";
import { BACKUP_NAME } from "../../../model/storage/backup.ts";
import { flag, hostWish, int32, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { DefinitionQuerySchema } from "../../../api/schema/queries.ts";
import {
  CustomField,
  DefinitionVerdictSchema,
  FirmwareSchema,
  Net,
  VmdefSchema,
} from "../../../api/schema/vms.ts";
import { VIDEO_MODELS } from "../../../model/hardware.ts";

const DISKS_MAX = EXTRA_DISKS_MAX + 1;
const SavedDisk = text("A disk of the backup: its path, name, ID or file name at that time");
const Nets = z.array(Net).max(NETS_MAX).transform((nets) => nets.map(normaliseNet)).optional();

const COMMON = {
  backup: text("The name of the backup").regex(BACKUP_NAME, "must be like 20261226-153000"),
  disks: z.array(SavedDisk).max(DISKS_MAX).optional().openapi({ description: "Only these; by default all" }),
  exclude: z.array(SavedDisk).max(DISKS_MAX).optional().openapi({ description: "Not these" }),
  salvage: flag(
    "Also restore damaged disks, with zeros for the ranges that are lost, and do without other damaged " +
      "files. The warning lists both",
  ).optional(),
  pool: text("The path of the pool for the new disks").refine(isPoolPath, "must be the path of a pool")
    .optional(),
  live: flag("Start the VM at once. The operation DiskStream then copies its disks").optional(),
  bandwidth: int32("With live: MiB/s for that copy; 0: unlimited", 1_000_000).optional(),
  isolated: flag(
    "Isolate the VM from all networks before its guest starts, as VmIsolate does. A new VM does without the " +
      "NICs whose networks its host lacks",
  ).optional(),
  original_off: flag(
    "Confirms that the VM no longer runs in the other cluster from which the backup has come",
  )
    .optional(),
  plan: text("From the dry run").regex(/^[0-9a-f]{32}$/, "must be that of a dry run").optional(),
};

export const RestoreQuerySchema = DefinitionQuerySchema.pick({ dry_run: true });

export const VmRestoreOptionsSchema = z.strictObject({
  ...COMMON,
  nets: Nets.openapi({ description: "Instead of the NICs that the VM has" }),
  restart: flag("Power a running VM off once all checks have passed, and start it afterwards").optional(),
  pairs: z.array(
    z.strictObject({
      saved: SavedDisk,
      present: text("The disk of the VM that it replaces; empty: it is added"),
    }).openapi("DiskPair"),
  ).max(DISKS_MAX).optional().openapi({ description: "Decides which disk is which, instead of their IDs" }),
}).openapi("VmRestoreOptions");

export const BackupRestoreOptionsSchema = z.strictObject({
  ...COMMON,
  name: text("The name of the copy").optional(),
  host: hostWish("").unwrap().optional().openapi({
    description: "Its host, by default the best one; empty: the one that receives the request",
  }),
  nets: Nets.openapi({
    description: "Instead of the backup's NICs. A copy gets new MAC addresses for those of the backup",
  }),
  custom: z.array(CustomField).max(CUSTOM_FIELDS_MAX).transform((all) => all.map(normaliseField)).optional()
    .openapi({
      description: "Custom fields to add or change",
    }),
  hardware: z.strictObject({
    machine: text("QEMU's machine type, or pc or q35; empty: not pinned").max(64).optional(),
    video: z.enum(VIDEO_MODELS).optional().openapi({ description: "Its video card" }),
    cpu_model: text("As cpudef.model").max(64).optional(),
    firmware: FirmwareSchema.optional(),
    secure_boot: flag("Whether it has Secure Boot").optional(),
    tpm: flag("Whether it has a TPM").optional(),
  }).openapi("RestoredHardware").optional().openapi({
    description: "Instead of these settings in the backup",
  }),
  start: flag("Start it afterwards. If only that fails, it is a warning").default(false),
}).openapi("BackupRestoreOptions");

const DiskSteps = z.array(
  z.object({
    action: z.enum(DISK_ACTIONS).openapi({
      description: "saved replaces present, saved is added, present is kept, or saved is omitted",
    }),
    present: text("The file that the VM has before, or empty"),
    saved: text("The path of the disk in the backup, or empty"),
    path: text("The new file, or empty"),
  }).openapi("RestoredDisk"),
);

export const RestoreVerdictSchema = z.object({
  ...DefinitionVerdictSchema.shape,
  disks: DiskSteps,
  vmdef: VmdefSchema,
  plan: text("Identifies all this, for the restore itself"),
  losses: z.array(text("A loss that the request does not name")).optional()
    .describe("If there are any, the restore is refused without this plan. They are among the warnings too"),
}).openapi("RestoreVerdict");
