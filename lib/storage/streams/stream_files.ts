// SPDX-License-Identifier: GPL-2.0-or-later
import { normalize } from "node:path/posix";
import type { Extent } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import { type DiskStream, isBackupFile, type StreamBase } from "../../model/disk_stream.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { Tree } from "../../posix/tree.ts";
import type { Content } from "../content.ts";
import { inspectImage } from "../image.ts";
import type { ImageReach } from "../image_reach.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { Qcow2Reader } from "../qcow2_reader.ts";
import type { QemuImg } from "../qemu_img.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import type { StreamPins } from "./stream_pins.ts";

const CLUSTER_BYTES = 2 ** 16;
/** What one L2 table covers. */
const WINDOW_BYTES = 2 ** 29;
const READ_BYTES = 2 ** 20;
const GROUP_READABLE = 0o640;
/** The pool is read-only or squashes root. libvirt then says whether QEMU can read it anyway. */
const UNCHANGEABLE: readonly (string | undefined)[] = ["EROFS", "EPERM"];

interface Options {
  /** /vms/ds */
  readonly tree: Tree;
  readonly reach: Pick<ImageReach, "chain">;
  readonly qemuImg: QemuImg;
  readonly pins: StreamPins;
}

/** Works on the overlay and the bases of a disk stream, whatever the overlay's header says. */
export class StreamFiles {
  readonly #o: Options;

  constructor(options: Options) {
    this.#o = options;
  }

  /** The nearest first. @throws VirtxError storage: one is missing; as ImageReach.chain */
  async bases({ base }: DiskStream): Promise<readonly StreamBase[]> {
    const { tree, reach } = this.#o;
    const bases: StreamBase[] = [];
    for (const link of await reach.chain(normalize(base), base.endsWith(".qcow2"))) {
      const path = normalize(link.path);
      if (!await tree.files.lstat(this.#at(path))) {
        throw new VirtxError("storage", `its data is still in "${path}", which is missing on this host`);
      }
      bases.push({ path, format: link.readsHeader ? "qcow2" : "raw" });
    }
    return bases;
  }

  /** Returns {@link bases}, and lets QEMU's group read those that belong to backups. */
  async share(stream: DiskStream, group: number | undefined): Promise<readonly StreamBase[]> {
    const bases = await this.bases(stream);
    if (group !== undefined) await this.#setAccess(bases, GROUP_READABLE, group);
    return bases;
  }

  /** Undoes {@link share} where no other stream needs it, and removes the pin. */
  async release(stream: DiskStream): Promise<void> {
    const { pins } = this.#o;
    // A fold may change the chain once the pin is gone.
    const bases = await this.bases(stream);
    await pins.remove(stream);
    const others = await Array.fromAsync(await pins.needing(isBackupFile), (other) => this.bases(other));
    const shared = new Set(others.flat().map(({ path }) => path));
    await this.#setAccess(bases.filter(({ path }) => !shared.has(path)), PRIVATE_FILE, undefined);
  }

  async sizeBytes({ path }: DiskStream): Promise<number> {
    return (await inspectImage(this.#o.tree.files, this.#at(path), "qcow2", () => true)).bytes;
  }

  /** The data of the bases that the overlay's tables on the storage lack, in order. It reads only tables. */
  async *missing(stream: DiskStream, batchBytes: number): AsyncGenerator<readonly Extent[]> {
    const open = (path: string): Promise<Qcow2Reader> => Qcow2Reader.open(this.#o.tree.files, this.#at(path));
    const bases = await this.bases(stream);
    const raw = bases.find(({ format }) => format === "raw");
    // The disk may be larger than its base.
    const rawBytes = raw ? (await this.#o.tree.files.lstat(this.#at(raw.path)))?.size ?? Infinity : 0;
    const readers = await Array.fromAsync(bases.filter((base) => base !== raw), ({ path }) => open(path));
    const overlay = await open(stream.path);
    const bytes = await this.sizeBytes(stream);
    for (let start = 0; start < bytes; start += WINDOW_BYTES) {
      const end = Math.min(bytes, start + WINDOW_BYTES);
      const wanted = new Uint8Array(Math.ceil((end - start) / CLUSTER_BYTES));
      const mark = ({ offset, length }: Extent, value: number): void =>
        void wanted.fill(
          value,
          Math.floor((offset - start) / CLUSTER_BYTES),
          Math.ceil((offset + length - start) / CLUSTER_BYTES),
        );
      if (rawBytes > start) mark({ offset: start, length: rawBytes - start }, 1);
      for (const reader of readers) {
        for (const cluster of await reader.dataClusters(start, end)) mark(cluster, 1);
      }
      for (const run of await overlay.runs(start, end)) mark(run, 0);
      yield* batchesOf(wanted, start, end, batchBytes);
    }
  }

  /** Copies ranges into an overlay that no guest has open. What the guest has written there stays. */
  async copy(stream: DiskStream, ranges: readonly Extent[], signal?: AbortSignal): Promise<void> {
    const chain = (await this.bases(stream)).map(({ path, format }) => ({ file: this.#at(path), format }));
    const [top, ...bases] = chain as [Content, ...Content[]];
    const physicalMiB = ranges.reduce((sum, { length }) => sum + length, 0) / 2 ** 20;
    const content = { ...top, bases, physicalMiB, bytes: await this.sizeBytes(stream) };
    await this.#o.qemuImg.copyRanges(content, this.#at(stream.path), ranges, signal);
  }

  /** Drops the base from the header of a complete overlay that no guest has open. */
  async detach({ path }: DiskStream): Promise<void> {
    await this.#o.qemuImg.rebase(this.#at(path), "");
  }

  async sync({ path }: DiskStream): Promise<void> {
    await this.#o.tree.files.sync(this.#at(path));
  }

  async #setAccess(bases: readonly StreamBase[], mode: number, group: number | undefined): Promise<void> {
    for (const { path } of bases.filter(({ path }) => isBackupFile(path))) {
      await this.#o.tree.files.setAccess(this.#at(path), mode, group).catch((error) => {
        if (!UNCHANGEABLE.includes(errnoCode(error))) throw error;
      });
    }
  }

  #at(path: string): string {
    if (!path.startsWith(`${IMAGES_ROOT}/`)) throw new VirtxError("invalid", `"${path}" is in no file pool`);
    return this.#o.tree.at(path.slice(IMAGES_ROOT.length + 1));
  }
}

/** @param wanted 1 for each such cluster from `start` to `end` */
function* batchesOf(wanted: Uint8Array, start: number, end: number, maxBytes: number): Generator<Extent[]> {
  let batch: { offset: number; length: number }[] = [];
  let bytes = 0;
  for (let cluster = wanted.indexOf(1); cluster >= 0; cluster = wanted.indexOf(1, cluster + 1)) {
    const offset = start + cluster * CLUSTER_BYTES;
    const length = Math.min(CLUSTER_BYTES, end - offset);
    const last = batch.at(-1);
    if (last && last.offset + last.length === offset && last.length < READ_BYTES) last.length += length;
    else batch.push({ offset, length });
    bytes += length;
    if (bytes < maxBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
