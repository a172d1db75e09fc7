// SPDX-License-Identifier: GPL-2.0-or-later
/** What a vault asks its source. Unknown fields are ignored, since their versions may differ. */
import { DISK_MAX_MIB } from "../../../model/limits.ts";
import { BACKUP_NAME, STATE_FILES } from "../../../model/storage/backup.ts";
import { totalBytes } from "../../../model/storage/disk_ranges.ts";
import { CONSISTENCIES } from "../../../model/storage/snapshot.ts";
import { Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";

/** Carries `<ID of the vault>.<key>`. */
export const CREDENTIAL_HEADER = "x-virtx-vault";

/** The unit in which disks are compared. It is that of QEMU's bitmaps, and of the clusters of a backup. */
export const CLUSTER_BYTES = 64 << 10;
export const DIGEST_BYTES = 32;
/** The most that one request reads. */
export const READ_MAX_BYTES = 4 << 20;
/** How much of a disk one list of extents covers. */
export const WINDOW_BYTES = 16 * 2 ** 30;
/** Twice the largest UEFI variables. */
export const STATE_MAX_BYTES = 128 << 20;
export const CATALOG_PAGE_VMS = 20;
/** Only the latest of a VM are offered. */
export const CATALOG_BACKUPS_MAX = 10_000;
/** A receipt has to fit into one request. */
export const RECEIPT_VMS_MAX = 8_000;
export const RECEIPT_ITEMS_MAX_BYTES = 1_000_000;
export const RECEIPT_PATHS_MAX = 16;

const DISKS_MAX = 64;
const Time = z.int().min(0).max(8e15);
const Offset = z.int().min(0).max(DISK_MAX_MIB * 2 ** 20);
const Line = z.string().max(4_096).regex(/^\P{Cc}*$/u, "must not have control characters");
const Range = z.object({ offset: Offset, length: z.int().min(1).max(WINDOW_BYTES) });
const Disk = z.int().min(0).max(DISKS_MAX);
const Authorities = z.string().min(1).max(32_768);

export const Digest = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 hexadecimal digits");
export const Empty = z.object({});
export const Pairing = z.object({ secret: Digest, key: Digest }).openapi("VaultPairing");
export const Paired = z.object({ id: Uuid, authorities: Authorities }).openapi("VaultPaired");

export const BackupKey = z.object({ name: z.string().regex(BACKUP_NAME), id: Uuid }).openapi(
  "VaultBackupKey",
);

export const CatalogRequest = z.object({ after: Uuid.optional() }).openapi("VaultCatalogRequest");
export const Catalog = z.object({
  /** The source's CAs as PEM, by which the vault follows their rotation. */
  authorities: Authorities,
  /** By UUID. Each has its backups, the oldest first. */
  items: z.array(
    z.object({
      vm: Uuid,
      name: Line,
      backups: z.array(BackupKey).max(CATALOG_BACKUPS_MAX),
      /** The seconds until its next scheduled backup. */
      pause: Time.optional(),
    }),
  ).max(CATALOG_PAGE_VMS),
  /** Tells a vault of 0.7.0 that an item without `pause` has no backup ahead. */
  hasPauses: z.boolean(),
  /** The pools whose backups the answering host cannot see. */
  missing: z.array(Line).max(100),
  next: Uuid.optional(),
}).openapi("VaultCatalog");

export const Description = z.object({
  taken: Time,
  consistency: z.enum(CONSISTENCIES),
  /** These two are JSON, as the manifest has them. */
  vmdef: z.string().max(256 << 10),
  associations: z.string().max(64 << 10).optional(),
  disks: z.array(z.object({
    path: Line.min(1),
    id: Line.optional(),
    bytes: z.int().min(512).max(DISK_MAX_MIB * 2 ** 20).multipleOf(512),
  })).min(1).max(DISKS_MAX),
  /** The files beside the disks. `checksum` is that of the plain file; the oldest backups have none. */
  state: z.array(z.object({
    file: z.string().refine((name) => STATE_FILES.includes(name), "must be a file of a backup"),
    checksum: Digest.optional(),
  })).max(STATE_FILES.length),
  omitted: z.array(z.object({ element: Line, path: Line })).max(16).optional(),
  doubt: Line.optional(),
}).openapi("VaultBackupDescription");
export type Description = z.DataOf<typeof Description>;

export const ExtentsRequest = z.object({
  backup: BackupKey,
  disk: Disk,
  offset: Offset,
  /** The disk on which the vault builds. */
  since: z.object({ id: Uuid, disk: Disk }).optional(),
}).openapi("VaultExtentsRequest");
export const Extents = z.object({
  /** Whether `items` are the changes since then. Otherwise they are all that may have data. */
  incremental: z.boolean(),
  items: z.array(Range),
}).openapi("VaultExtents");

export const ReadRequest = z.object({
  backup: BackupKey,
  disk: Disk,
  ranges: z.array(Range).max(READ_MAX_BYTES / CLUSTER_BYTES)
    .refine((ranges) => totalBytes(ranges) <= READ_MAX_BYTES, "must be at most 4 MiB together"),
  /** The SHA-256 of each cluster that the vault has there, in base64. Equal clusters are not sent. */
  digests: z.string().max(8_192).regex(/^[\w+/]*={0,2}$/, "must be base64").optional(),
}).openapi("VaultReadRequest");

export const StateRequest = z.object({ backup: BackupKey, file: Description.shape.state.element.shape.file })
  .openapi("VaultStateRequest");

/** What the vault holds, for the source's report. Times are 0 for never. */
export const Receipt = z.object({
  items: z.array(z.object({
    vm: Uuid,
    taken: Time,
    tested: Time,
    passed: z.boolean(),
    /** As in VaultVm. */
    incomplete: z.object({ taken: Time, lacks: z.array(z.string()).max(RECEIPT_PATHS_MAX), complete: Time })
      .optional(),
  })).max(RECEIPT_VMS_MAX),
  /** Whether there are more VMs than fit. */
  more: z.boolean(),
  /** The seconds between its pulls and between its drills; 0: none. A stored receipt of 0.6 has neither. */
  every: z.int().min(0).max(1e9).optional(),
  test: Time.optional(),
  /** Set if the vault has deleted the source. It then lists nothing and sets `more`. */
  ended: z.boolean().optional(),
}).openapi("VaultReceipt");
export type Receipt = z.DataOf<typeof Receipt>;
