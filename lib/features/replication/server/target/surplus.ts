// SPDX-License-Identifier: GPL-2.0-or-later
/** Frees the space of the points that a replica need not keep, before a cycle that may need it. */
import { ignoring } from "../../../../model/error.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { differences } from "../../model/pieces.ts";
import { nextMerge, type ReplicaDisk } from "../../model/points.ts";
import type { Site } from "../common/site.ts";
import type { ReplicaStore } from "./store.ts";

const WINDOW_BYTES = 16 * 2 ** 30;

/** Needs the replica's lock, and that none of its layers is open. @param keep how many earlier points stay */
export async function mergeSurplus(site: Site, store: ReplicaStore, keep: number): Promise<void> {
  const before = await store.read();
  const points = before.points.slice(-1 - keep);
  if (points.length === before.points.length && nextMerge(before) === undefined) return;
  await store.compact(
    await store.write({ ...before, points }),
    (disk) => requireRoomToMerge(site, store, disk),
  );
}

/** Only the blocks that the lower layer lacks take space. Finding them is left to pools that are tight. */
async function requireRoomToMerge({ images }: Site, store: ReplicaStore, disk: ReplicaDisk): Promise<void> {
  const upper = await store.content({ ...disk, files: disk.files.slice(-1) });
  if (await store.requirePool(disk.pool, upper.physicalMiB).then(() => true, ignoring("storage"))) return;
  const lower = await store.content({ ...disk, files: disk.files.slice(-2, -1) });
  await using layer = await images.open(upper, { access: "read" });
  await using base = await images.open(lower, { access: "read" });
  let growth = 0;
  for (let offset = 0; offset < layer.bytes; offset += WINDOW_BYTES) {
    const [written = [], present = []] = await Array.fromAsync(
      [layer, base],
      (image) => image.data({ offset, length: Math.max(0, Math.min(WINDOW_BYTES, image.bytes - offset)) }),
    );
    for (const { action, length } of differences(written, present)) if (action === "fill") growth += length;
  }
  await store.requirePool(disk.pool, toMiB(growth));
}
