// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskProvisioning } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import type { Files } from "../posix/files.ts";
import type { ImageFormat } from "./location.ts";
import {
  backingReference,
  parseQcow2Header,
  QCOW2_HEADER_BYTES,
  QCOW2_START_BYTES,
  qcow2Capacity,
} from "./qcow2.ts";

/** What was found out about an existing disk. */
export interface DiskFacts {
  /** Virtual size, rounded up. */
  readonly sizeMiB: number;
  /** The same in bytes, for image files. */
  readonly bytes?: number;
  /**
   * Thick if all blocks are allocated that the guest can write; none for a block device, where it is unknown.
   */
  readonly prov: DiskProvisioning;
  readonly format: ImageFormat;
  /** The space it takes on the storage, rounded up. */
  readonly physicalMiB: number;
  /**
   * Whether a qcow2 image was not closed properly, or is in use with lazy refcounts. QEMU repairs it when it
   * opens it.
   */
  readonly dirty: boolean;
}

/**
 * Inspects an image file without trusting its content: the format is given, and a qcow2 header is used only
 * after {@link parseQcow2Header} has found it harmless.
 * @param isAllowed tells the backing files that it may have. By default it may have none
 * @returns also the backing file that its header names
 * @throws VirtxError invalid; errors of the file operations
 */
export async function inspectImage(
  files: Files,
  path: string,
  format: ImageFormat,
  isAllowed?: (base: string) => boolean,
): Promise<Required<DiskFacts> & { readonly base?: string }> {
  const info = await files.lstat(path);
  if (!info) throw new VirtxError("invalid", "it does not exist");
  if (!info.isFile) throw new VirtxError("invalid", "it is not a regular file");
  const start = format === "qcow2" ? await files.readStart(path, QCOW2_START_BYTES) : undefined;
  const base = start && isAllowed && backingReference(start);
  const { virtualBytes, dirty } = start
    ? parseQcow2Header(start, info.size, { mayHaveBase: base !== undefined && isAllowed?.(base) })
    : { virtualBytes: info.size, dirty: false };
  if (virtualBytes === 0) throw new VirtxError("invalid", "it is empty");
  const physicalBytes = info.blocks * 512;
  return {
    sizeMiB: toMiB(virtualBytes),
    bytes: virtualBytes,
    prov: physicalBytes >= virtualBytes ? DiskProvisioning.thick : DiskProvisioning.thin,
    format,
    physicalMiB: toMiB(physicalBytes),
    dirty,
    ...base !== undefined && { base },
  };
}

/** The sizes of a disk in bytes, as libvirt reports them for a domain that is off. */
export interface DiskSizes {
  /** The size that the guest sees. */
  readonly capacity: number;
  /** The space that it uses on the storage. */
  readonly allocation: number;
  /** The length of its file. */
  readonly physical: number;
}

/** Measures an image file, also one that {@link inspectImage} refuses. */
export async function measureImage(files: Files, path: string, format: ImageFormat): Promise<DiskSizes> {
  const info = await files.lstat(path);
  if (!info?.isFile) throw new VirtxError("invalid", "there is no regular file");
  const capacity = format === "qcow2"
    ? qcow2Capacity(await files.readStart(path, QCOW2_HEADER_BYTES))
    : info.size;
  return { capacity, allocation: info.blocks * 512, physical: info.size };
}

/** Converts bytes to MiB, rounded up: 0 would mean "unset". */
export function toMiB(bytes: number): number {
  return Math.ceil(bytes / (1 << 20));
}
