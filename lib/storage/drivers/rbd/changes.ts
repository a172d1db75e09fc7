// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../../model/api.gen.ts";
import type { Connections } from "./connections.ts";
import { RbdImage } from "./image.ts";

/** RBD's default object size. Images with another size or with stripes only get coarser candidates. */
const BLOCK_BYTES = 4 * 2 ** 20;
/** How much of the object maps one call searches. Each call loads them whole. */
const WINDOW_BYTES = 2 ** 40;
/** How many blocks are compared between two chances to cancel. */
const BATCH_BLOCKS = 1_024;
/** librbd asks for ten objects at once, so a gap this short costs less than another call. */
const GAP_BLOCKS = 8;
/** The note `STAMP ID`: all snapshots with a higher id were taken while the image had that stamp. */
const TRACKED = "tracked";

/** Call this before a snapshot is taken, so that the changes after it can be found quickly. */
export async function trackChanges(image: RbdImage): Promise<void> {
  const notes = await image.notes();
  if (trackedAfter(notes) !== undefined) return;
  const newest = Math.max(0, ...(await image.snapshotIds()).values());
  await image.note(TRACKED, `${notes.get("stamp") ?? ""} ${newest}`);
}

function trackedAfter(notes: ReadonlyMap<string, string>): number | undefined {
  const [stamp, id] = notes.get(TRACKED)?.split(" ") ?? [];
  return stamp === (notes.get("stamp") ?? "") ? Number(id) : undefined;
}

/** Yields what differs between two snapshots. The object maps tell which objects have to be compared. */
export async function* changesBetween(
  connections: Connections,
  path: string,
  since: string,
  snapshot: string,
): AsyncGenerator<readonly Extent[]> {
  const read = <T>(at: string, task: (image: RbdImage) => Promise<T> | T): Promise<T> =>
    connections.use(path, async (connection, name) => {
      await using image = await RbdImage.open(connection, name, undefined, at);
      return await task(image);
    }, "long");
  const hasOldMap = await read(since, (image) => image.hasFastDiff());
  const bytes = await read(snapshot, (image) => image.bytes);
  for (let offset = 0; offset < bytes; offset += WINDOW_BYTES) {
    const window = { offset, length: Math.min(WINDOW_BYTES, bytes - offset) };
    const blocks = await read(snapshot, (image) => candidates(image, window, since, hasOldMap));
    for (const ranges of batchesOf(blocks, window)) {
      yield await read(snapshot, async (image) => {
        const extents: Extent[] = [];
        for (const range of ranges) await image.diff(range, since, "bytes", (one) => extents.push(one));
        return extents;
      });
    }
    yield []; // a chance to cancel, even if nothing has changed
  }
}

/** Has a 1 for each block of the window that may have changed. */
async function candidates(
  image: RbdImage,
  window: Extent,
  since: string,
  hasOldMap: boolean,
): Promise<Uint8Array> {
  const blocks = new Uint8Array(Math.ceil(window.length / BLOCK_BYTES));
  if (!hasOldMap || !await image.hasFastDiff()) return blocks.fill(1);
  const mark = ({ offset, length }: Extent): void => {
    const start = offset - window.offset;
    blocks.fill(1, Math.max(0, Math.floor(start / BLOCK_BYTES)), Math.ceil((start + length) / BLOCK_BYTES));
  };
  await image.diff(window, since, "objects", mark);
  // `rbd snap rollback` restores an old object map, in which objects that it has changed count as clean. It
  // leaves no trace, so unless one guest has had the image all along, every object that exists is compared.
  const sinceId = (await image.snapshotIds()).get(since) ?? 0;
  const isSameGuest = sinceId > (trackedAfter(await image.notes()) ?? Infinity);
  if (!isSameGuest) await image.diff(window, null, "objects", mark);
  return blocks;
}

/** Covers the marked blocks of a window with ranges, in ascending order. */
export function* batchesOf(blocks: Uint8Array, window: Extent): Generator<readonly Extent[]> {
  let first = blocks.indexOf(1);
  while (first !== -1) {
    const batch: Extent[] = [];
    for (let room = BATCH_BLOCKS; room > 0 && first !== -1;) {
      let end = first + 1;
      let next = blocks.indexOf(1, end);
      while (next !== -1 && next - end <= GAP_BLOCKS && next - first < room) {
        end = next + 1;
        next = blocks.indexOf(1, end);
      }
      const start = first * BLOCK_BYTES;
      batch.push({
        offset: window.offset + start,
        length: Math.min(window.length, end * BLOCK_BYTES) - start,
      });
      room -= end - first;
      first = next;
    }
    yield batch;
  }
}
