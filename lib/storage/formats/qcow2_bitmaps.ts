// SPDX-License-Identifier: GPL-2.0-or-later
/** The directory of the dirty bitmaps in a qcow2 image (QEMU's docs/interop/qcow2, "Bitmaps"). */
import type { Files } from "../../posix/files.ts";
import { VirtxError } from "../../model/error.ts";
import { QCOW2_START_BYTES } from "./qcow2.ts";

const BITMAPS_EXTENSION = 0x23852875;
const EXTENSION_BYTES = 24;
const V3_HEADER_BYTES = 104;
const ENTRY_BYTES = 24;
const DIRECTORY_MAX_BYTES = 1 << 20;
const IN_USE = 1 << 0;
const AUTO = 1 << 1;

export interface StoredBitmap {
  readonly name: string;
  /** QEMU has it open, or did not close it. */
  readonly isInUse: boolean;
  /** It records writes. */
  readonly isEnabled: boolean;
}

/** @throws VirtxError invalid: the directory is damaged */
export async function readBitmaps(
  files: Pick<Files, "readStart">,
  file: string,
): Promise<readonly StoredBitmap[]> {
  const header = viewOf(await files.readStart(file, QCOW2_START_BYTES));
  // A program that does not know bitmaps clears the first autoclear bit.
  if (header.byteLength < V3_HEADER_BYTES || header.getUint32(4) < 3 || !(header.getUint8(95) & 1)) return [];
  let at = header.getUint32(100);
  while (at + 8 + EXTENSION_BYTES <= header.byteLength && header.getUint32(at) !== 0) {
    if (header.getUint32(at) === BITMAPS_EXTENSION) {
      const bytes = Number(header.getBigUint64(at + 16));
      const offset = Number(header.getBigUint64(at + 24));
      if (bytes > DIRECTORY_MAX_BYTES || !Number.isSafeInteger(offset)) throw damaged();
      return parseDirectory(await files.readStart(file, bytes, offset), header.getUint32(at + 8));
    }
    at += 8 + padded(header.getUint32(at + 4));
  }
  return [];
}

function parseDirectory(directory: Uint8Array, count: number): readonly StoredBitmap[] {
  const view = viewOf(directory);
  const bitmaps: StoredBitmap[] = [];
  for (let at = 0; bitmaps.length < count;) {
    if (at + ENTRY_BYTES > directory.length) throw damaged();
    const flags = view.getUint32(at + 12);
    const start = at + ENTRY_BYTES + view.getUint32(at + 20);
    const end = start + view.getUint16(at + 18);
    if (end > directory.length) throw damaged();
    const name = new TextDecoder().decode(directory.subarray(start, end));
    bitmaps.push({ name, isInUse: (flags & IN_USE) !== 0, isEnabled: (flags & AUTO) !== 0 });
    at = padded(end);
  }
  return bitmaps;
}

function padded(bytes: number): number {
  return 8 * Math.ceil(bytes / 8);
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function damaged(): VirtxError {
  return new VirtxError("invalid", "its directory of bitmaps is damaged");
}
