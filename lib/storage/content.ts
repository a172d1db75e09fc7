// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { Files } from "../posix/files.ts";
import { inspectImage } from "./image.ts";
import type { ImageFormat } from "./location.ts";

/** An image file whose content is copied. Its header was found to name no other file. */
export interface Content {
  /** Its real path on this host. */
  readonly file: string;
  /** The name of its format in QEMU. */
  readonly format: ImageFormat | "vmdk" | "vhdx";
  /** Where the image is in the file, if that is an archive. In bytes. */
  readonly part?: { readonly offset: number; readonly size: number } | undefined;
  /** The files below it, the nearest first. They are used instead of the one that a header names. */
  readonly bases?: readonly Content[] | undefined;
}

/** The same for a format that virtxd can measure. */
export interface MeasuredContent extends Content {
  /** The size that a guest sees. */
  readonly bytes: number;
  /** The space that it takes. */
  readonly physicalMiB: number;
}

/** Checks and measures a disk or an image. @throws VirtxError invalid */
export async function contentOf(files: Files, file: string, format: ImageFormat): Promise<MeasuredContent> {
  const { bytes, physicalMiB } = await inspectImage(files, file, format);
  return { file, format, bytes, physicalMiB };
}

/** Enough for the header of a VMDK image and its descriptor. */
export const FOREIGN_START_BYTES = 16_384;

/** What begins with these bytes is no disk, although it could be read as a raw one. */
const NO_DISKS: readonly (readonly [signature: string, what: string])[] = [
  ["\x1f\x8b", "compressed by gzip; unpack it first"],
  ["\xfd7zXZ", "compressed by xz; unpack it first"],
  ["\x28\xb5\x2f\xfd", "compressed by zstd; unpack it first"],
  ["BZh", "compressed by bzip2; unpack it first"],
  ["PK\x03\x04", "a zip archive; unpack it first"],
  ["<<< ", "a VDI image; convert it first (qemu-img convert)"],
  ["conectix", "a VHD image; convert it first (qemu-img convert)"],
  ["COWD", "a snapshot of ESXi; export the VM as OVA instead"],
  ["# Disk DescriptorFile", "only the descriptor of a VMDK image; use its -flat file, which is a raw image"],
];

const FORMATS = [["QFI\xfb", "qcow2"], ["KDMV", "VMDK"], ["vhdxfile", "VHDX"]] as const;

/**
 * A warning if a file that is read as raw begins like something else. It is still read as raw: a guest may
 * have written that header to get at the host's files.
 */
export async function rawMismatch(files: Files, file: string): Promise<string | undefined> {
  const text = String.fromCharCode(...await files.readStart(file, 512));
  const [, format] = FORMATS.find(([signature]) => text.startsWith(signature)) ?? [];
  const what = format === undefined
    ? NO_DISKS.find(([signature]) => text.startsWith(signature))?.[1]
    : `a ${format} image; if so, rename it to .${format.toLowerCase()}${
      format === "qcow2" ? "" : " and import it (virtx image add)"
    }`;
  return what && `is read as raw because of its name, but seems to be ${what}`;
}

/**
 * The format of an image from elsewhere, by its first bytes. QEMU is never left to guess. A qcow2 header has
 * to be checked afterwards.
 * @throws VirtxError invalid: it is no disk, or QEMU would open other files for it
 */
export function foreignFormat(start: Uint8Array<ArrayBuffer>): Content["format"] {
  const text = String.fromCharCode(...start);
  const [, what] = NO_DISKS.find(([signature]) => text.startsWith(signature)) ?? [];
  if (what !== undefined) throw new VirtxError("invalid", `it is ${what}`);
  if (text.startsWith("QFI\xfb")) return "qcow2";
  if (text.startsWith("vhdxfile")) return "vhdx";
  if (!text.startsWith("KDMV")) return "raw";
  // Without a capacity, QEMU opens the files that the descriptor names ("Virtual Disk Format 5.0").
  const hasCapacity = start.subarray(12, 20).some((byte) => byte !== 0);
  const isWhole = /createType="(monolithicSparse|streamOptimized)"/.test(text);
  if (hasCapacity && isWhole && !text.includes("parentFileNameHint")) return "vmdk";
  throw new VirtxError("invalid", "it is only a part of a VMDK image; export the VM as OVA instead");
}
