// SPDX-License-Identifier: GPL-2.0-or-later
/** Writes the headers of tar archives (POSIX, pax: "ustar Interchange Format"). It also runs in browsers. */

/** Bytes in a header. Contents are filled up to a multiple of it. */
export const TAR_BLOCK = 512;

/** Where the fields of a header begin. */
export const MODE = 100;
const OWNER = 108;
const GROUP = 116;
export const SIZE = 124;
export const TIME = 136;
const SUM = 148;
export const MAGIC = 257;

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
export const BINARY = 0x80;
