// SPDX-License-Identifier: GPL-2.0-or-later
/** The headers of tar archives (POSIX, pax: "ustar Interchange Format"). */
import { normalize } from "node:path/posix";
import { VirtxError } from "../../model/error.ts";

/** Bytes in a header. Contents are filled up to a multiple of it. */
export const TAR_BLOCK = 512;

/** Where the fields of a header begin. */
const MODE = 100, OWNER = 108, GROUP = 116, SIZE = 124, TIME = 136, SUM = 148, TYPE = 156, MAGIC = 257;
const PREFIX = 345;
/** More than an OVA has. */
const ENTRIES_MAX = 4_096, EXTENSION_MAX_BYTES = 1 << 16;

/** A regular file in an archive. In bytes. */
export interface TarEntry {
  readonly name: string;
  readonly offset: number;
  readonly size: number;
}

/** Whether a file begins like an archive. */
export function isTar(start: Uint8Array): boolean {
  return textAt(start, MAGIC, 5) === "ustar";
}

/**
 * The regular files in an archive, with pax and GNU long names. It skips their content, which the streaming
 * tar libraries would have to read.
 * @param isLast stops at the first file that it accepts
 * @throws VirtxError invalid
 */
export async function tarEntries(
  read: (offset: number, length: number) => Promise<Uint8Array>,
  archiveBytes: number,
  isLast?: (name: string) => boolean,
): Promise<readonly TarEntry[]> {
  const entries = new Map<string, TarEntry>();
  const refusal = (why: string) => new VirtxError("invalid", `it is a tar archive that ${why}`);
  let pax = "", longName = "";
  for (let at = 0, count = 0; at + TAR_BLOCK <= archiveBytes; count++) {
    const header = await read(at, TAR_BLOCK), type = textAt(header, TYPE, 1);
    if (header.every((byte) => byte === 0)) break;
    const [offset, size] = [at + TAR_BLOCK, Number(/^\d+ size=(\d+)$/m.exec(pax)?.[1] ?? sizeIn(header))];
    if (!isTar(header) || !(offset + size <= archiveBytes)) throw refusal("is damaged or cut short");
    if (count === ENTRIES_MAX) throw refusal(`has more than ${ENTRIES_MAX} entries`);
    if (type === "S" || pax.includes(" GNU.sparse.")) throw refusal("has a sparse file; unpack it first");
    at = offset + filledUp(size);
    if (type === "x" || type === "L") {
      const text = new TextDecoder().decode(await read(offset, Math.min(size, EXTENSION_MAX_BYTES)));
      if (type === "x") pax = text;
      longName = (type === "x" ? /^\d+ path=(.{1,4096})$/m : /^([^\0]{1,4096})/).exec(text)?.[1] ?? "";
      continue;
    }
    const prefix = header[MAGIC + 5] === 0 ? textAt(header, PREFIX, 155) : ""; // GNU has other fields there
    const name = normalize(`./${longName || `${prefix}/${textAt(header, 0, MODE)}`}`);
    pax = longName = "";
    if (!["", "0"].includes(type) || /(^|\/)\._/.test(name)) continue; // macOS keeps attributes in "._" files
    if (entries.has(name)) throw refusal(`has "${name}" twice`);
    entries.set(name, { name, offset, size });
    if (isLast?.(name)) break;
  }
  return [...entries.values()];
}

/** The header of a regular file. @param name at most 100 bytes */
export function tarHeader(name: string, size: number, modifiedAt: number): Uint8Array<ArrayBuffer> {
  const header = new Uint8Array(TAR_BLOCK);
  const put = (at: number, text: string) => header.set(new TextEncoder().encode(text), at);
  const octal = (value: number, digits: number) => value.toString(8).padStart(digits, "0");
  put(0, name);
  put(MODE, octal(0o644, 7));
  for (const id of [OWNER, GROUP]) put(id, octal(0, 7));
  put(TIME, octal(Math.floor(modifiedAt / 1_000), 11));
  put(SUM, "        0"); // the sum counts itself as spaces; then the type
  put(MAGIC, "ustar\x0000");
  if (size < 8 ** 11) put(SIZE, octal(size, 11));
  else {
    header[SIZE] = BINARY;
    new DataView(header.buffer).setBigUint64(SIZE + 4, BigInt(size));
  }
  put(SUM, `${octal(header.reduce((sum, byte) => sum + byte, 0), 6)}\0`);
  return header;
}

/** A size, rounded up to whole blocks. */
export function filledUp(size: number): number {
  return Math.ceil(size / TAR_BLOCK) * TAR_BLOCK;
}

/** Marks a size of 8 GiB or more, which GNU tar and VMware write as a binary number. */
const BINARY = 0x80;

/** NaN if it is no size. */
function sizeIn(header: Uint8Array): number {
  if (header[SIZE] === BINARY) {
    return header.subarray(SIZE + 1, TIME).reduce((sum, byte) => 256 * sum + byte, 0);
  }
  const digits = textAt(header, SIZE, 12).trim();
  return /^[0-7]+$/.test(digits) ? parseInt(digits, 8) : NaN;
}

function textAt(bytes: Uint8Array, at: number, length: number): string {
  return new TextDecoder().decode(bytes.subarray(at, at + length)).replace(/\0.*/s, "");
}
