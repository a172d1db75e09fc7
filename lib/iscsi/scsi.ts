// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The SCSI commands by which virtxd identifies a LUN (SPC-4, SBC-3), and their answers. All of them only
 * read. An answer may have any content, so each length in it is checked.
 */

/** A command that reads. */
export interface ScsiCommand {
  readonly cdb: Uint8Array<ArrayBuffer>;
  /** The size of the buffer for its answer. */
  readonly bytes: number;
}

/** How many LUNs of a target are listed. */
const LUNS_MAX = 1_024;

/** @param lengthAt where the allocation length ends in the CDB */
function command(start: readonly number[], size: number, lengthAt: number, bytes: number): ScsiCommand {
  const cdb = new Uint8Array(size);
  cdb.set(start);
  new DataView(cdb.buffer).setUint16(lengthAt - 2, bytes);
  return { cdb, bytes };
}

export const INQUIRY = command([0x12], 6, 5, 36);
/** INQUIRY for the page 0x83 of the vital product data. */
export const DEVICE_IDENTIFICATION = command([0x12, 1, 0x83], 6, 5, 2_048);
export const READ_CAPACITY_16 = command([0x9e, 0x10], 16, 14, 32);
export const REPORT_LUNS = command([0xa0], 12, 10, 8 + 8 * LUNS_MAX);

/** What the answer to {@link INQUIRY} says is at the LUN. */
export function deviceKind(answer: Uint8Array): "disk" | "other" | "none" {
  const [first = 0xff] = answer;
  if (first >> 5 !== 0) return "none"; // the peripheral qualifier
  return first === 0 ? "disk" : "other";
}

/** The size in bytes, by the answer to {@link READ_CAPACITY_16}. Undefined if no disk can have it. */
export function capacity(answer: Uint8Array): number | undefined {
  const view = viewOf(answer);
  const block = view.getUint32(8);
  const bytes = Number((view.getBigUint64(0) + 1n) * BigInt(block));
  return block >= 512 && Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** The numbers in the answer to {@link REPORT_LUNS}. LUNs with several levels are left out: QEMU has none. */
export function lunNumbers(answer: Uint8Array): readonly number[] {
  const view = viewOf(answer);
  const end = Math.min(answer.length, 8 + view.getUint32(0));
  const numbers = new Set<number>();
  for (let at = 8; at + 8 <= end; at += 8) {
    if (view.getUint16(at + 2) === 0 && view.getUint32(at + 4) === 0) numbers.add(view.getUint16(at));
  }
  return [...numbers].sort((a, b) => a - b);
}

/** The kinds of designators by their prefix and length in bytes, in the order in which Linux prefers them. */
const PREFERRED = [
  /^naa\.6.{31}$/,
  /^eui\..{32}$/,
  /^eui\..{24}$/,
  /^naa\.[25].{15}$/,
  /^eui\..{16}$/,
  /^naa\.3.{15}$/,
];
const PREFIXES: Readonly<Record<number, string>> = { 2: "eui", 3: "naa" };

/**
 * The identifier of a LUN by the answer to {@link DEVICE_IDENTIFICATION}, as Linux shows it in sysfs:
 * "naa.600…". So a LUN has one identity, by whichever initiator a host reaches it.
 * @returns an empty text if it has no designator that is unique in the world
 */
export function identifier(answer: Uint8Array): string {
  const view = viewOf(answer);
  const end = answer[1] === 0x83 ? Math.min(answer.length, 4 + view.getUint16(2)) : 0;
  const found: string[] = [];
  for (let at = 4, next; at + 4 <= end; at = next) {
    next = at + 4 + view.getUint8(at + 3);
    // The bits above the type say whose designator it is: ports and targets have some, too.
    const prefix = PREFIXES[view.getUint8(at + 1) & 0x3f];
    if (prefix === undefined || next > end) continue;
    const digits = Array.from(answer.subarray(at + 4, next), (byte) => byte.toString(16).padStart(2, "0"));
    found.push(`${prefix}.${digits.join("")}`);
  }
  return PREFERRED.flatMap((kind) => found.filter((each) => kind.test(each)))[0] ?? "";
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}
