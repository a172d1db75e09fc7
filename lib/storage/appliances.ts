// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { errnoCode } from "../posix/errno.ts";
import { parentOf } from "../posix/files.ts";
import type { Tree } from "../posix/tree.ts";
import type { MeasuredContent } from "./content.ts";
import { archiveEntries, diskAt } from "./foreign_images.ts";
import { toMiB } from "./image.ts";
import { IMAGE_DIRECTORY_MODE } from "./image_files.ts";
import { nameBelowRoot, splitName } from "./location.ts";
import type { PoolRoom } from "./pool_room.ts";
import { QCOW2_HEADER_BYTES, qcow2Capacity } from "./qcow2.ts";
import type { QemuImg } from "./qemu_img.ts";
import { filledUp, TAR_BLOCK, type TarEntry, tarHeader } from "./tar.ts";
import type { Workshop } from "./workshop.ts";

/** More than any descriptor has. */
const DESCRIPTOR_MAX_BYTES = 1 << 20;
/** How much of a disk is written into an archive at a time. */
const PIECE_BYTES = 4 << 20;
/** Where the header of a VMDK image has its size, and the unit of that. */
const VMDK_CAPACITY_AT = 12, SECTOR = 512;

/** Dependencies of {@link Appliances}. */
export interface AppliancesOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly workshop: Workshop;
  readonly room: Pick<PoolRoom, "spareMiB" | "poolOf">;
  readonly qemuImg: Pick<QemuImg, "convert">;
}

/** What goes into a new archive. */
export interface NewAppliance {
  readonly disks: readonly MeasuredContent[];
  /** Returns the descriptor for the files of the disks. Sizes are in bytes. */
  readonly describe: (files: readonly { name: string; size: number; capacity: number }[]) => string;
  /** Called when all disks have been read. It may throw. */
  readonly check: () => Promise<unknown>;
  readonly signal?: AbortSignal | undefined;
}

/** Reads and writes OVA files below /vms/ds. The errors only give the reason. */
export class Appliances {
  readonly #o: AppliancesOptions;

  constructor(options: AppliancesOptions) {
    this.#o = options;
  }

  /** The OVF descriptor in an archive. @throws VirtxError invalid */
  async descriptor(path: string): Promise<string> {
    const { file, entry } = await this.#find(path, "an OVF descriptor", (name) => /\.ovf$/i.test(name));
    if (entry.size > DESCRIPTOR_MAX_BYTES) throw new VirtxError("invalid", "its descriptor is too large");
    return new TextDecoder().decode(await this.#o.tree.files.readStart(file, entry.size, entry.offset));
  }

  /** Checks an archive against its manifest, if it has one. @throws VirtxError invalid, cancelled */
  async verify(path: string, signal?: AbortSignal): Promise<void> {
    const { file } = await this.#find(path, "files", () => true);
    await (await import("./ova_manifest.ts")).requireManifestTrue(this.#o.tree.files, file, signal);
  }

  /** A disk in an archive, by the name of its file. @throws VirtxError invalid */
  async disk(path: string, name: string): Promise<MeasuredContent> {
    const { files } = this.#o.tree;
    const { file, entry } = await this.#find(path, `the file "${name}"`, (one) => one === name);
    const content = await diskAt(files, file, entry);
    if (content.format === "vhdx") {
      throw new VirtxError("invalid", "it is a VHDX image; unpack it, and add it as an image");
    }
    const header = await files.readStart(file, QCOW2_HEADER_BYTES, entry.offset);
    const bytes = content.format === "vmdk"
      ? SECTOR * Number(new DataView(header.buffer, header.byteOffset).getBigUint64(VMDK_CAPACITY_AT, true))
      : content.format === "qcow2"
      ? qcow2Capacity(header)
      : filledUp(entry.size);
    return { ...content, bytes, physicalMiB: toMiB(entry.size) };
  }

  /**
   * Writes an archive. It gets its name when it is complete, and replaces no file.
   * @throws VirtxError conflict, no_space, cancelled
   */
  async write(path: string, { disks, describe, check, signal }: NewAppliance): Promise<void> {
    const { tree, workshop, room, qemuImg } = this.#o;
    const { files } = tree;
    const name = nameBelowRoot(path);
    await this.requireFree(path);
    await using bench = await workshop.open();
    const made = [];
    for (const [at, content] of disks.entries()) {
      const file = await bench.file(`disk${at}.vmdk`);
      // It takes its space a second time in the archive.
      await qemuImg.convert(
        content,
        { path: file, format: "vmdk", maxMiB: await room.spareMiB() / 2 },
        signal,
      );
      made.push({
        file,
        name: `disk${at}.vmdk`,
        size: (await files.lstat(file))?.size ?? 0,
        capacity: content.bytes,
      });
    }
    await check();
    const archive = await bench.file("archive");
    let end = 0;
    const append = async (bytes: Uint8Array<ArrayBuffer>) => {
      if (signal?.aborted) throw new VirtxError("cancelled", "it was cancelled");
      await files.writeAt(archive, end, bytes);
      end += filledUp(bytes.length);
    };
    const descriptor = new TextEncoder().encode(describe(made));
    await append(tarHeader("vm.ovf", descriptor.length, Date.now()));
    await append(descriptor);
    for (const { file, name, size } of made) {
      await append(tarHeader(name, size, Date.now()));
      for (let at = 0; at < size; at += PIECE_BYTES) {
        await append(await files.readStart(file, PIECE_BYTES, at));
      }
      await files.unlink(file);
    }
    await append(new Uint8Array(2 * TAR_BLOCK));
    await tree.make(splitName(name).directory, IMAGE_DIRECTORY_MODE);
    await files.link(archive, tree.at(name)).catch((error) => {
      throw errnoCode(error) === "EEXIST" ? taken() : error;
    });
    await files.syncDirectory(parentOf(tree.at(name)));
  }

  /** Makes sure that a new archive can have a path. @throws VirtxError invalid, conflict */
  async requireFree(path: string): Promise<void> {
    const { tree, room } = this.#o;
    if (await room.poolOf(path) !== "") {
      throw new VirtxError("invalid", "it must be in the pool of /vms itself");
    }
    if (await tree.files.lstat(tree.at(nameBelowRoot(path)))) throw taken();
  }

  async #find(
    path: string,
    what: string,
    isWanted: (name: string) => boolean,
  ): Promise<{ readonly file: string; readonly entry: TarEntry }> {
    const { tree } = this.#o;
    await tree.missing(splitName(nameBelowRoot(path)).directory); // it refuses symbolic links
    const file = tree.at(nameBelowRoot(path));
    const entry = (await archiveEntries(tree.files, file))?.find(({ name }) => isWanted(name));
    if (entry === undefined) throw new VirtxError("invalid", `it is no archive with ${what}`);
    return { file, entry };
  }
}

function taken(): VirtxError {
  return new VirtxError("conflict", "that file exists");
}
