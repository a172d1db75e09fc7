// SPDX-License-Identifier: GPL-2.0-or-later
/** The files in local pools that virtxd sends itself. libvirt only copies a layer that a guest writes to. */
import { Buffer } from "node:buffer";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { VirtxError } from "../../model/error.ts";
import { mention, msg } from "../../model/message.ts";
import { CHUNK_BYTES, type FileChunk, isMirrored, type LocalFile } from "../../model/storage/local_file.ts";
import type { Range } from "../../model/storage/disk_ranges.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { lastingTree } from "../../model/storage/temporary_layers.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { MigrationRecord } from "../../registry/migration_record.ts";
import { delay } from "../../std/delay.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { toMiB } from "../../storage/image.ts";

/** A multiple of any file system's block size. */
const EDGE_BYTES = 65_536;

/**
 * Those of a definition, also of other branches and of retained disks.
 * @throws VirtxError conflict. It only gives the reason
 */
export async function measureSnapshotFiles(
  { pools, layers }: Pick<Storage, "pools" | "layers">,
  definition: string,
  isThick: (path: string) => boolean,
): Promise<readonly LocalFile[]> {
  const tree = readTree(definition);
  const paths = [...Object.keys({ ...tree.disks, ...tree.retained }), ...trees.filesOf(tree)]
    .filter((path) => pools.isLocal(path));
  // A temporary snapshot moves like any other, and the target merges it.
  if (paths.length > 0 && trees.nextStep(tree)) {
    throw new VirtxError(
      "conflict",
      trees.nextStep(lastingTree(tree))
        ? msg`the files of a deleted snapshot are not merged yet; try again later`
        : msg`the overlays of a backup or clone are not merged yet; try again later`,
    );
  }
  const files = await Array.fromAsync(paths, (path) => measureFile(layers, path, isThick(path)));
  return files.filter(({ bytes }) => bytes > 0); // not every snapshot has memory or UEFI variables
}

export async function measureFile(
  layers: Storage["layers"],
  path: string,
  thick: boolean,
): Promise<LocalFile> {
  const bytes = await layers.length(path);
  let dataBytes = 0;
  // A file system that compresses would make the space on it too small a measure.
  if (!thick && bytes > 0) { for await (const { length } of layers.extents(path)) dataBytes += length; }
  return { path, target: "", bytes, thick, neededMiB: toMiB(thick ? bytes : dataBytes) };
}

export interface Transfer {
  readonly send: (chunk: FileChunk) => Promise<void>;
  readonly onProgress: (doneBytes: number, totalBytes: number, elapsedMs: number) => void;
  readonly signal: AbortSignal;
}

/** Fills the empty files that the target has created. @throws VirtxError conflict: one has changed */
export async function sendFiles(
  { layers, contents }: Pick<Storage, "layers" | "contents">,
  { source, copies, options: { bandwidth } }: MigrationRecord,
  { send, onProgress, signal }: Transfer,
): Promise<void> {
  const files = copies?.disks.filter((file) => !isMirrored(file)) ?? [];
  if (copies === undefined || files.length === 0) return;
  const totalBytes = files.reduce((sum, { neededMiB }) => sum + neededMiB * 2 ** 20, 0);
  const zeros = new Uint8Array(CHUNK_BYTES);
  const begun = performance.now();
  let doneBytes = 0;
  await onStorage(msg`Cannot copy its files`, async () => {
    const stamps = await Array.fromAsync(files, ({ path }) => contents.stamp(path));
    for (const file of files) {
      const { path, bytes, thick } = file;
      for await (const { offset, length } of chunksOf(layers, file)) {
        signal.throwIfAborted();
        const readAt = performance.now();
        const data = await layers.read(path, offset, length);
        if (data.length !== length) throw changed(path);
        const isEdge = offset === 0 || offset + length === bytes;
        if (thick || isEdge || Buffer.compare(data, zeros.subarray(0, length)) !== 0) {
          await send({ source, id: copies.id, path, offset, data });
          const dueAt = readAt + (bandwidth > 0 ? 1_000 * length / (bandwidth * 2 ** 20) : 0);
          await delay(Math.max(0, dueAt - performance.now()), signal);
        }
        doneBytes = Math.min(totalBytes, doneBytes + length);
        onProgress(doneBytes, totalBytes, performance.now() - begun);
      }
    }
    for (const [at, { path, bytes }] of files.entries()) {
      if (await contents.stamp(path) !== stamps[at] || await layers.length(path) !== bytes) {
        throw changed(path);
      }
    }
  });
}

/**
 * All of a thick file. Of another, what is not a hole, and both ends. The last block gives the copy its
 * length. QEMU probes the first for the alignment of direct I/O, and takes 4 KiB for a hole. It then crashes
 * at any data that begins between two such blocks.
 */
async function* chunksOf(
  layers: Storage["layers"],
  { path, bytes, thick }: LocalFile,
): AsyncGenerator<Range> {
  let sent = Math.min(EDGE_BYTES, bytes);
  if (sent > 0) yield { offset: 0, length: sent };
  for await (const extent of thick ? [{ offset: 0, length: bytes }] : layers.extents(path)) {
    const end = extent.offset + extent.length;
    for (let offset = Math.max(sent, extent.offset); offset < end; offset = sent) {
      sent = Math.min(end, offset + CHUNK_BYTES);
      yield { offset, length: sent - offset };
    }
  }
  const last = Math.max(sent, Math.floor((bytes - 1) / EDGE_BYTES) * EDGE_BYTES);
  if (last < bytes) yield { offset: last, length: bytes - last };
}

function changed(path: string): VirtxError {
  return new VirtxError("conflict", msg`other tools have changed "${mention.path(path)}" meanwhile`);
}
