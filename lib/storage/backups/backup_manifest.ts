// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import * as z from "zod";
import { BACKUP_NAME } from "../../model/storage/backup.ts";
import { ANOMALIES } from "../../model/storage/backup_anomaly.ts";
import { CONSISTENCIES } from "../../model/storage/snapshot.ts";
import { isUuid } from "../../model/uuid.ts";
import { parseIfJson } from "../../std/json.ts";
import { storedVmdef } from "../stored_vmdef.ts";
import { AssociationsSchema } from "../../wire/associations.ts";

const ParentSchema = z.object({
  name: z.string().regex(BACKUP_NAME),
  id: z.string(),
  /** The disk's path in that backup, if it was adopted or given back since. */
  path: z.string().optional(),
});

/** How a backup came into a vault. The times are the vault's own. */
const PulledSchema = z.object({
  /** The vault's ID of the source, and its name. */
  source: z.string(),
  sourceName: z.string(),
  /** What the source calls the backup. */
  id: z.string(),
  name: z.string().regex(BACKUP_NAME),
  arrived: z.int(),
  /**
   * The time by which retention counts it: that of its arrival, or for 0.6 its own if it is older than the
   * source's entry.
   */
  counted: z.int(),
  /** The source's own doubt about it. */
  doubt: z.string().optional(),
  /**
   * Set from the backup `first` on, which lost most of a disk's data, until an administrator accepts that.
   */
  anomaly: z.object({
    kind: z.enum(ANOMALIES),
    first: z.string(),
    disk: z.string().optional(),
    isAbsent: z.boolean().optional(),
  }).optional(),
  /**
   * The guard's record of each disk of the VM; see features/backups/model/vault_guard.ts. 0.6 writes none.
   */
  tracks: z.array(z.object({ lineage: z.string(), budget: z.int().optional() })).readonly().optional(),
});
export type Pulled = z.infer<typeof PulledSchema>;

/** on-disk-format.md describes it. */
const ManifestSchema = z.object({
  format: z.literal(1),
  /** Random. It tells this backup from another one with its name, and names its bitmaps in the VM's disks. */
  id: z.string().refine(isUuid),
  taken: z.int(),
  /** Earlier backups with later names; see model/storage/backup_order.ts. */
  follows: z.array(z.string().regex(BACKUP_NAME)).readonly().optional(),
  consistency: z.enum(CONSISTENCIES),
  scheduled: z.boolean(),
  /** The job that made it. Then `scheduled` is false. */
  job: z.string().optional(),
  /** See Backup.charged. */
  charged: z.object({ host: z.string() }).optional(),
  /** For a VM that was off: when its files had been written last. */
  stamp: z.string().optional(),
  /**
   * Set for an increment where versions up to 0.5 made a full backup. Programs may delete what was before it,
   * so such a base expires instead of being refused.
   */
  releasesBases: z.boolean().optional(),
  pulled: PulledSchema.optional(),
  vmdef: z.unknown(),
  /** The VM's other names in its earlier backups in this pool, so that a search need not read those. */
  formerNames: z.array(z.string()).optional(),
  /** What the cluster had for the VM. The disks can be restored without it. */
  associations: AssociationsSchema.optional().catch(undefined),
  disks: z.array(z.object({
    path: z.string(),
    /** That of the disk in `vmdef`. Old manifests have none. */
    id: z.string().optional(),
    bytes: z.int().positive(),
    /** The length of its file, and the space that it takes in MiB. */
    length: z.int(),
    physical: z.int(),
    /** For a compressed file: the space that its data takes when it is restored. */
    dataMiB: z.int().optional(),
    parent: ParentSchema.optional(),
    /** During a fold, the rest describes `disk<n>.folded`, and `disk<n>.qcow2` may still need this. */
    formerParent: ParentSchema.optional(),
    /** The increments since the disk was last copied in full, including folded ones. */
    increments: z.int().optional(),
    /** The increments since it was last copied in full, or compared with its backup. */
    uncompared: z.int().optional(),
    why: z.string(),
    /** The file in which the bitmap of the changes after this backup begins. */
    tracked: z.string().optional(),
    /** Of that file. Old manifests have none. */
    inode: z.string().optional(),
    /** The suffix that sets that bitmap apart from those of the other disks. Likewise. */
    bitmapSuffix: z.string().optional(),
  })),
  /** See Backup.omitted_files. Old manifests have none. */
  omittedFiles: z.array(z.object({ element: z.string(), path: z.string() })).readonly().optional(),
  /** By file name. Old manifests have none. */
  checksums: z.record(z.string().regex(/^\w+\.\w+$/), z.object({ length: z.int(), sha256: z.string() }))
    .optional(),
});
export type Manifest = z.infer<typeof ManifestSchema>;

/** The backups on which the files of this one build. */
export function parentsOf({ disks }: Pick<Manifest, "disks">): readonly z.infer<typeof ParentSchema>[] {
  return disks.flatMap(({ parent, formerParent }) => [parent ?? [], formerParent ?? []].flat());
}

/** The result of a backup's last restore drill. */
export const StoredTest = z.object({
  time: z.int(),
  passed: z.boolean(),
  seconds: z.int(),
  reason: z.string(),
  screenshot: z.boolean(),
});

/** The manifest's file, which includes its own checksum. */
export function encodeManifest(manifest: Manifest): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(
    JSON.stringify({ ...manifest, sha256: digestOf(manifest) }, undefined, 2) + "\n",
  );
}

/** Undefined if it has a later format. */
export function decodeManifest(content: Uint8Array<ArrayBuffer>): Manifest | "damaged" | undefined {
  const { sha256, ...fields } = z.record(z.string(), z.unknown()).safeParse(parseIfJson(content)).data ?? {};
  // Either key demands the check, so that damage to one cannot pass for an old backup.
  if ((sha256 !== undefined || "checksums" in fields) && sha256 !== digestOf(fields)) return "damaged";
  if (typeof fields.format === "number" && fields.format > 1) return undefined;
  const manifest = ManifestSchema.safeParse(fields).data;
  return manifest && storedVmdef(manifest.vmdef) ? manifest : "damaged";
}

/**
 * Stands for a damaged manifest. Retention leaves it alone. It has a disk, so that no program
 * restores nothing and reports success.
 */
export function placeholderManifest(id: string, taken: number): Manifest {
  const disks = [{ path: "", bytes: 1, length: 0, physical: 0, why: "" }];
  return { format: 1, id, taken, consistency: "crash", scheduled: false, vmdef: undefined, disks };
}

function digestOf(fields: object): string {
  return createHash("sha256").update(JSON.stringify(fields)).digest("hex");
}
