// SPDX-License-Identifier: GPL-2.0-or-later
/** The record of a VM's bitmaps. It is a mark in the definition, and so moves with the VM. */
import { markChange, readMark } from "../../../../domain_xml/marks.ts";
import { replicaBitmap } from "../../../../model/storage/bitmap_names.ts";
import type { CopyBase } from "../../../../model/storage/bitmap_trust.ts";
import { formatUuid, isUuid } from "../../../../model/uuid.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { sha256 } from "../../../../std/sha256.ts";
import * as z from "../../../../wire/zod.ts";
import { mapped } from "../../model/settings.ts";
import type { Site } from "./site.ts";

function byIdAndDisk<Value extends z.ZodType>(
  value: Value,
): z.ZodRecord<z.ZodString, z.ZodRecord<z.ZodString, Value>> {
  return z.record(z.string().refine(isUuid), z.record(z.string(), value));
}

/** A mark that 0.4.0 has stored only has `checkpoints` and `isStaging`. */
const TrackingSchema = z.object({
  /** By the ID of each checkpoint and the key of each disk: the file in which its bitmap began. */
  checkpoints: byIdAndDisk(z.string()),
  /** Those of these files. */
  inodes: byIdAndDisk(z.string()).optional(),
  /**
   * Before a replica's disk gets data from after its checkpoint, it gets one of these IDs as its basis. They
   * name no bitmap, so a source that has lost this record compares the disk. See CopyBase.
   */
  transfers: byIdAndDisk(
    z.object({ since: z.string(), until: z.string().optional(), run: z.string().optional() }),
  ).optional(),
  /** Set while QEMU may be copying changes. */
  isStaging: z.boolean().optional(),
  /** See model/verification.ts. */
  verification: z.object({
    verified: z.number(),
    round: z.object({ offsets: z.record(z.string(), z.int().min(0)), hasDiffered: z.boolean() }).optional(),
    difference: z.object({ bytes: z.int(), parts: z.array(z.string()), isRepaired: z.boolean() }).optional(),
  }).optional(),
});
export type Tracking = z.DataOf<typeof TrackingSchema>;

export const UNTRACKED: Tracking = { checkpoints: {} };

export const bitmapOf = replicaBitmap;

/** A disk's checkpoint for a capture or switchover. A shared one would let a disk pass for another. */
export function diskCheckpoint(id: string, key: string): string {
  return formatUuid(Uint8Array.fromHex(sha256(`${id} ${key}`).slice(0, 32)));
}

/** What the basis of a replica's disk stands for. @param isPartial whether it was written since its point */
export function copyBase(tracking: Tracking, key: string, basis: string, isPartial: boolean): CopyBase {
  const transfer = mapped(tracking.transfers?.[basis] ?? {}, key);
  const checkpoint = transfer?.since ?? basis;
  const file = mapped(tracking.checkpoints[checkpoint] ?? {}, key);
  return {
    checkpoint,
    origin: file === undefined
      ? undefined
      : { file, inode: mapped(tracking.inodes?.[checkpoint] ?? {}, key) },
    newerData: transfer ?? (isPartial ? {} : undefined),
  };
}

/** Only the checkpoints and transfers that a replica with these bases needs, and the `pinned` ones. */
export function neededFor(
  tracking: Tracking,
  bases: Readonly<Record<string, string>>,
  pinned: readonly string[] = [],
): Tracking {
  const needed = Object.entries(bases).flatMap(([key, basis]) => {
    const { checkpoint, newerData } = copyBase(tracking, key, basis, false);
    return [basis, checkpoint, newerData?.until];
  });
  const kept = <Value>(byId: Readonly<Record<string, Value>> = {}): Record<string, Value> =>
    Object.fromEntries(Object.entries(byId).filter(([id]) => needed.includes(id) || pinned.includes(id)));
  const { checkpoints, inodes, transfers } = tracking;
  return { ...tracking, checkpoints: kept(checkpoints), inodes: kept(inodes), transfers: kept(transfers) };
}

/** Adds each {@link diskCheckpoint}. @param files in which the bitmaps begin, by the keys of the disks */
export async function withCheckpoint(
  { storage }: Pick<Site, "storage">,
  tracking: Tracking,
  id: string,
  files: Readonly<Record<string, string>>,
): Promise<Tracking> {
  const checkpoints = { ...tracking.checkpoints };
  const inodes = { ...tracking.inodes };
  for (const [key, file] of Object.entries(files)) {
    const inode = await storage.paths.inodeOf(file);
    checkpoints[diskCheckpoint(id, key)] = { [key]: file };
    if (inode !== undefined) inodes[diskCheckpoint(id, key)] = { [key]: inode };
  }
  return { ...tracking, checkpoints, inodes };
}

/** After a switchover, the former source gives all disks the point as their basis. */
export function switchoverTransfers(point: string, keys: readonly string[]): Tracking["transfers"] {
  const byDisk = keys.map((key) => {
    const checkpoint = diskCheckpoint(point, key);
    return [key, { since: checkpoint, until: checkpoint }] as const;
  });
  return { [point]: Object.fromEntries(byDisk) };
}

/** Undefined if the definition has no mark. A damaged mark has no checkpoints. */
export function readTracking(xml: string | undefined): Tracking | undefined {
  const text = readMark(xml, "replicated");
  if (text === undefined) return undefined;
  return TrackingSchema.safeParse(parseIfJson(text)).data ?? UNTRACKED;
}

/** Sets or removes the mark. Needs the VM's lock. */
export async function writeTracking(
  { hypervisor, vms }: Pick<Site, "hypervisor" | "vms">,
  vm: string,
  tracking: Tracking | undefined,
): Promise<void> {
  await hypervisor.setMetadata(vm, markChange("replicated", tracking && JSON.stringify(tracking)));
  await vms.refresh(vm);
}
