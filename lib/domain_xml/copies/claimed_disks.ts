// SPDX-License-Identifier: GPL-2.0-or-later
/** The disks that a VM keeps for its snapshots, although they are not attached. */
import { readTree } from "./snapshots.ts";
import { type UsedDisk, usedDisks } from "../writable_disks.ts";
import type { RetainedDisk } from "../../model/storage/snapshot_tree.ts";
import { VirtxError } from "../../model/error.ts";

/** By path. Live XML has none: its tree is that of the guest's start. Nor has a tree that cannot be read. */
export function retainedIn(xml: string): Readonly<Record<string, RetainedDisk>> {
  if (!xml.includes("retained") || /<domain [^>]*\bid=["']\d/.test(xml)) return {};
  try {
    return readTree(xml).retained ?? {};
  } catch (error) {
    if (error instanceof VirtxError) return {};
    throw error;
  }
}

/** {@link usedDisks} and the retained ones: all that nobody else may take or delete. */
export function claimedDisks(xml: string): ReturnType<typeof usedDisks> {
  const { name, disks } = usedDisks(xml);
  const retained = Object.entries(retainedIn(xml)).flatMap(([source, { image }]): UsedDisk[] => [
    { source, use: "own", isRaw: !source.endsWith(".qcow2") },
    ...image ? [{ source: image, use: "any" as const }] : [],
  ]);
  return { name, disks: [...disks, ...retained] };
}
