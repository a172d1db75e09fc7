// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Identifies untrusted disk images, so that QEMU never guesses. QEMU reads zeros past the end of a file, so
 * truncation has to be found here.
 */
import type { Buffer } from "node:buffer";
import { DISK_MAX_MIB } from "../../model/limits.ts";
import { msg } from "../../model/message.ts";
import type { Content, MeasuredContent } from "../drivers/content.ts";
import { toMiB } from "../drivers/driver.ts";
import { parseQcow2Header } from "./qcow2.ts";
import { filledUp } from "./tar.ts";
import { kindOf } from "./signatures.ts";
import { refuse, type Slice } from "./slice.ts";

export const SECTOR = 512;
export const DELTA =
  "it only has the changes since a snapshot; delete the VM's snapshots, or export it as OVA";
const TABLE_MAX_BYTES = 64 << 20;

export interface Probe {
  /** A descriptor calls it a disk, so it needs no other evidence to be raw. */
  readonly isDisk?: boolean;
  /** Skips the allocation tables, which take long to read for a large disk. */
  readonly isQuick?: boolean;
  /** Its backing file has been checked already. */
  readonly mayHaveBase?: boolean;
}

/** Checks an image, and returns its virtual size in bytes. */
type Reader = (image: Slice, probe: Probe) => Promise<number>;

const READERS: Readonly<Record<Content["format"], Reader>> = { qcow2, vmdk, vdi, vpc, vhdx, raw };

/** @throws VirtxError invalid: it is no disk, is truncated, or QEMU would open other files for it */
export async function probeImage(image: Slice, probe: Probe = {}): Promise<MeasuredContent> {
  if (image.size === 0) refuse(msg`it is empty`);
  const kind = kindOf(await image.read(0, SECTOR));
  if (kind && !kind.format) refuse(msg`it is ${kind.what}`);
  if (!kind && !probe.isDisk && await isIso(image)) return { ...rawContent(image), isIso: true };
  const format = kind?.format ?? "raw";
  // A fixed VHD is a raw disk with a footer.
  const isFixed = !kind && !image.name.endsWith(".raw") && await hasVhdFooter(image);
  if (isFixed) image = image.part({ name: "fixed.raw", offset: 0, size: image.size - SECTOR });
  const bytes = await READERS[format](image, probe);
  if (bytes === 0 || toMiB(bytes) > DISK_MAX_MIB) refuse(msg`its size of ${bytes} bytes is out of bounds`);
  return { ...rawContent(image), format, bytes };
}

/** Checks a file that is attached in place, and whose name decides its format. @throws VirtxError invalid */
export async function requireWhole(image: Slice, format: "qcow2" | "raw"): Promise<void> {
  if (image.name.endsWith(".iso")) await isIso(image);
  else await READERS[format](image, { isDisk: true, mayHaveBase: true });
}

/** The bytes as they are, whatever they look like. */
export function rawContent({ file, offset, size }: Slice): MeasuredContent {
  const bytes = filledUp(size); // QEMU wants whole sectors
  return { file, format: "raw", part: { offset, size: bytes }, bytes, physicalMiB: toMiB(size) };
}

/** QEMU's docs/interop/qcow2.txt. */
async function qcow2(image: Slice, { isQuick, mayHaveBase = false }: Probe): Promise<number> {
  const header = await image.exactly(0, SECTOR);
  const l1At = Number(header.readBigUInt64BE(40)), l1Bytes = 8 * header.readUInt32BE(36);
  image.requireSize(l1At + l1Bytes);
  const { virtualBytes, dirty } = parseQcow2Header(header, image.size, { mayHaveBase });
  const bits = header.readUInt32BE(20), cluster = 2 ** bits;
  const step = header[7] === 3 && header.readUInt8(79) & 16 ? 16 : 8; // extended L2 entries
  const offsetAt = (table: Buffer, at: number) =>
    table.readUIntBE(at + 1, 3) * 2 ** 32 + (table.readUInt32BE(at + 4) >>> 9) * SECTOR;
  if (isQuick || (!dirty && await hasAllClusters(image, header))) return virtualBytes;
  const l1 = await image.exactly(l1At, l1Bytes);
  for (let i = 0, tables = 0; i < l1.length; i += 8) {
    if (offsetAt(l1, i) === 0) continue;
    image.requireSize(++tables * cluster); // or a small file could have one table read for days
    const l2 = await image.exactly(offsetAt(l1, i), cluster);
    for (let at = 0; at < cluster; at += step) {
      if (l2.readUInt8(at) & 0x40) { // compressed: an offset, and a count of further sectors
        const entry = BigInt.asUintN(62, l2.readBigUInt64BE(at)), split = 70 - bits;
        image.requireSize(
          SECTOR * Number((BigInt.asUintN(split, entry) >> 9n) + (entry >> BigInt(split))) + 1,
        );
      } else if (offsetAt(l2, at) > 0 && !(l2.readUInt8(at + 7) & 1)) {
        const used = step === 8 ? cluster : cluster / 32 * (32 - Math.clz32(l2.readUInt32BE(at + 12)));
        const left = virtualBytes - (i / 8 * cluster + at) / step * cluster;
        if (used > 0) image.requireSize(offsetAt(l2, at) + Math.min(used, left));
      }
    }
  }
  return virtualBytes;
}

/**
 * Whether the last cluster in use is in the file. That takes two reads, where the L2 tables take thousands.
 */
async function hasAllClusters(image: Slice, header: Buffer): Promise<boolean> {
  const cluster = 2 ** header.readUInt32BE(20), width = 2 ** (header[7] === 3 ? header.readUInt32BE(96) : 4);
  const table = await image.exactly(Number(header.readBigUInt64BE(48)), cluster * header.readUInt32BE(56));
  const last = table.findLastIndex(Boolean) >> 3;
  if (last < 0) return false;
  const block = await image.read(Number(table.readBigUInt64BE(8 * last)), cluster);
  const clusters = Math.ceil(8 * (last * cluster + block.findLastIndex(Boolean) + 1) / width);
  return block.length === cluster && clusters * cluster <= image.size;
}

async function vmdk(image: Slice, probe: Probe): Promise<number> {
  const text = (await image.read(0, 32 * SECTOR)).toString("latin1");
  if (text.includes("parentFileNameHint")) refuse(DELTA);
  if (!/createType\s*=\s*"(monolithicSparse|streamOptimized)"/.test(text)) {
    refuse(msg`it is only an extent of a VMDK image; use the descriptor, which is the smallest .vmdk file`);
  }
  return await sparseExtent(image, probe);
}

/** Checks a hosted sparse extent (VMware's "Virtual Disk Format 5.0"), and returns its size in bytes. */
export async function sparseExtent(image: Slice, { isQuick }: Probe): Promise<number> {
  let header = await image.exactly(0, SECTOR);
  const bytesAt = (at: number) => SECTOR * Number(header.readBigUInt64LE(at));
  // Without a capacity, QEMU opens the files that the embedded descriptor names.
  const isSound = () => kindOf(header)?.format === "vmdk" && bytesAt(12) > 0 && bytesAt(20) > 0;
  if (!isSound()) refuse(msg`its VMDK header is damaged`);
  if (header.readBigInt64LE(56) === -1n) {
    header = await image.read(filledUp(image.size) - 2 * SECTOR, SECTOR);
    if (!isSound()) refuse(msg`it is truncated: its VMDK footer is missing`);
  }
  const [capacity, grain, entries] = [bytesAt(12), bytesAt(20), header.readUInt32LE(44)];
  const directoryBytes = 4 * Math.ceil(capacity / grain / entries);
  if (entries > 512 || directoryBytes > TABLE_MAX_BYTES) refuse(msg`its VMDK header is damaged`);
  const directory = await image.exactly(bytesAt(56), isQuick ? 0 : directoryBytes);
  let last = 0, used = 0;
  for (let i = 0, tables = 0; i < directory.length; i += 4) {
    if (directory.readUInt32LE(i) <= 1) continue;
    image.requireSize(++tables * SECTOR * Math.ceil(4 * entries / SECTOR)); // as for qcow2
    const table = await image.exactly(SECTOR * directory.readUInt32LE(i), 4 * entries);
    for (let at = 0; at < table.length; at += 4) {
      const offset = SECTOR * table.readUInt32LE(at);
      if (offset > last) [last, used] = [offset, Math.min(grain, capacity - (i * entries + at) / 4 * grain)];
    }
  }
  if (last > SECTOR) { // sector 1 stands for a grain of zeros
    const isCompressed = header.readUInt16LE(77) === 1;
    image.requireSize(last + (isCompressed ? 12 + (await image.exactly(last, 12)).readUInt32LE(8) : used));
  }
  return capacity;
}

async function vdi(image: Slice): Promise<number> {
  const header = await image.exactly(0, SECTOR);
  const TYPE = 76, DATA = 344, SIZE = 368, BLOCK = 376, ALLOCATED = 388;
  if (header.readUInt32LE(TYPE) > 2) refuse(DELTA);
  image.requireSize(header.readUInt32LE(DATA) + header.readUInt32LE(BLOCK) * header.readUInt32LE(ALLOCATED));
  return filledUp(Number(header.readBigUInt64LE(SIZE)));
}

/** A dynamic VHD starts with a copy of its footer. */
async function vpc(image: Slice): Promise<number> {
  const header = await image.exactly(0, 3 * SECTOR);
  if (header.readUInt32BE(60) === 4) refuse(DELTA);
  if (!await hasVhdFooter(image)) refuse(msg`it is truncated: its VHD footer is missing`);
  return Number(header.readBigUInt64BE(48));
}

async function hasVhdFooter(image: Slice): Promise<boolean> {
  return kindOf(await image.read(image.size - SECTOR, SECTOR))?.format === "vpc";
}

/** Microsoft's MS-VHDX. Regions and metadata items are found by the first field of their GUID. */
async function vhdx(image: Slice): Promise<number> {
  const REGIONS = 0x30000 + 16, FULLY_PRESENT = 6;
  const entry = async (tableAt: number, guid: number) => {
    const table = await image.exactly(tableAt, 32 * 2_047);
    for (let at = 0; at < table.length; at += 32) {
      if (table.readUInt32LE(at) === guid) return table.subarray(at + 16);
    }
    return refuse(msg`its VHDX header is damaged`);
  };
  const metadata = (await entry(REGIONS, 0x8b7ca206)).readUIntLE(0, 6),
    bat = await entry(REGIONS, 0x2dc27766);
  const item = async (guid: number) =>
    image.exactly(metadata + (await entry(metadata, guid)).readUInt32LE(), 8);
  const parameters = await item(0xcaa16737), bytes = Number((await item(0x2fa54224)).readBigUInt64LE());
  if (parameters.readUInt8(4) & 2) refuse(DELTA);
  const block = parameters.readUInt32LE(); // the last one may be shorter
  const table = await image.exactly(bat.readUIntLE(0, 6), Math.min(bat.readUInt32LE(8), TABLE_MAX_BYTES));
  for (let at = 0; at + 8 <= table.length; at += 8) {
    if (table[at] !== FULLY_PRESENT) continue;
    image.requireSize(table.readUIntLE(at, 6) - FULLY_PRESENT + (bytes % block || block));
  }
  return bytes;
}

/** ISO 9660 or UDF. A hybrid ISO also boots as a disk, and is one if it is named so. */
export async function isIso(image: Slice): Promise<boolean> {
  const volume = await image.read(32_768, 132), magic = volume.toString("latin1", 0, 6);
  if (volume.length < 132 || !/^.(CD001|BEA01)/.test(magic)) return false;
  if (/\.(raw|img)$/.test(image.name) && (await image.read(510, 2)).readUInt16BE() === 0x55aa) return false;
  if (magic === "\x01CD001") image.requireSize(volume.readUInt32LE(80) * volume.readUInt16LE(128));
  return true;
}

/** The signatures of a boot sector, XFS, LUKS, LVM and Btrfs, and their offsets. */
const VOLUMES = [
  ["\x55\xaa", 510],
  ["XFSB", 0],
  ["LUKS", 0],
  ["LABELONE", 512],
  ["_BHRfS_M", 65_600],
] as const;

async function raw(image: Slice, { isDisk }: Probe): Promise<number> {
  const start = await image.read(0, 130 * SECTOR), text = start.toString("latin1");
  const isExt = text.startsWith("\x53\xef", 1_080);
  if (!isExt && !VOLUMES.some(([magic, at]) => text.startsWith(magic, at))) {
    const [, claimed] = /(?<!-flat)\.(qcow2|vmdk|vdi|vhdx?|iso)$/i.exec(image.name) ?? [];
    if (claimed) refuse(msg`it is named .${claimed}, but is not in that format, or is truncated`);
    if (!isDisk && !/(\.raw|\.img|-flat\.vmdk)$/i.test(image.name)) {
      refuse(
        msg`it has no known image format, partition table or file system; if it is a raw disk, name it .raw`,
      );
    }
  } else if (text.startsWith("EFI PART", SECTOR)) {
    const backupHeader = (await image.exactly(SECTOR, SECTOR)).readUIntLE(32, 6);
    image.requireSize(SECTOR * (backupHeader + 1));
  } else if (text.startsWith("\x55\xaa", 510)) {
    const slots = [446, 462, 478, 494];
    const isMbr = slots.every((at) => start[at] === 0 || start[at] === 0x80); // or else it is boot code
    for (const at of slots.filter((at) => isMbr && start[at + 4] && start[at + 4] !== 0xee)) {
      image.requireSize(SECTOR * (start.readUInt32LE(at + 8) + start.readUInt32LE(at + 12)));
    }
  }
  return filledUp(image.size);
}
