// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";

/** How many bytes of a file have to be read. */
export const QCOW2_HEADER_BYTES = 112;
/** The same for {@link backingName}: QEMU writes the name after the header and its short extensions. */
export const QCOW2_START_BYTES = 4_096;

/** The content of a qcow2 header that was found to be harmless. */
export interface Qcow2Facts {
  readonly virtualBytes: number;
  readonly dirty: boolean;
}

const MAGIC = 0x514649fb; // "QFI\xfb"
const MIN_HEADER_V3 = 104;
/** The largest size whose MiB fit into an int32. */
const MAX_VIRTUAL_BYTES = 0x7fff_ffffn << 20n;
/** QEMU's own limits for its tables (QCOW_MAX_L1_SIZE, QCOW_MAX_REFTABLE_SIZE). */
const MAX_L1_BYTES = 32n << 20n;
const MAX_REFTABLE_BYTES = 8n << 20n;

const INCOMPATIBLE = { dirty: 1n, corrupt: 2n, dataFile: 4n, compression: 8n, extendedL2: 16n } as const;
const KNOWN = INCOMPATIBLE.dirty | INCOMPATIBLE.compression | INCOMPATIBLE.extendedL2;

/**
 * Parses the header of a qcow2 image (QEMU's docs/interop/qcow2.txt) before QEMU does, since a guest or a
 * user may have forged it.
 * @throws VirtxError invalid for what makes QEMU open other files (backing file, external data file), for
 * what it would not understand (other versions, unknown incompatible features), for encryption, a corrupt
 * mark, and sizes or tables out of bounds
 */
export function parseQcow2Header(
  header: Uint8Array<ArrayBuffer>,
  fileBytes: number,
  { mayHaveBase = false } = {},
): Qcow2Facts {
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  must(header.length >= 72 && view.getUint32(0) === MAGIC, msg`it has no qcow2 header`);
  const version = view.getUint32(4);
  must(version === 2 || version === 3, msg`qcow2 version ${version} is not known`);
  must(
    mayHaveBase || (view.getBigUint64(8) === 0n && view.getUint32(16) === 0),
    msg`it has a backing file; make it one image first (virsh blockcommit or blockpull, or qemu-img convert)`,
  );
  must(view.getUint32(32) === 0, msg`it is encrypted`);
  const features = version === 3 ? incompatibleFeatures(view) : 0n;

  const clusterBits = view.getUint32(20);
  must(
    clusterBits >= 9 && clusterBits <= 21,
    msg`its cluster size of 2^${clusterBits} bytes is out of bounds`,
  );
  if (version === 3) checkVersion3(view, clusterBits, features);
  const virtualBytes = virtualSize(view);

  const clusterBytes = 1n << BigInt(clusterBits);
  const l2Entries = clusterBytes / (features & INCOMPATIBLE.extendedL2 ? 16n : 8n);
  const l1Entries = BigInt(view.getUint32(36));
  const l1Needed = (virtualBytes + clusterBytes * l2Entries - 1n) / (clusterBytes * l2Entries);
  must(l1Entries >= l1Needed && l1Entries * 8n <= MAX_L1_BYTES, msg`the size of its L1 table does not fit`);
  checkTable("L1 table", view.getBigUint64(40), l1Entries * 8n, clusterBytes, fileBytes);
  const refcountBytes = BigInt(view.getUint32(56)) * clusterBytes;
  must(
    refcountBytes > 0n && refcountBytes <= MAX_REFTABLE_BYTES,
    msg`the size of its refcount table is out of bounds`,
  );
  checkTable("refcount table", view.getBigUint64(48), refcountBytes, clusterBytes, fileBytes);
  return { virtualBytes: Number(virtualBytes), dirty: (features & INCOMPATIBLE.dirty) !== 0n };
}

/**
 * The virtual size of an image in bytes, as its header has it. Nothing else is checked, so the result does
 * not mean that QEMU may open the image.
 * @throws VirtxError invalid
 */
export function qcow2Capacity(header: Uint8Array<ArrayBuffer>): number {
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  must(header.length >= 32 && view.getUint32(0) === MAGIC, msg`it has no qcow2 header`);
  return Number(virtualSize(view));
}

/** The size of an image's clusters, as its header has it. @throws VirtxError invalid */
export function clusterBytesOf(header: Uint8Array<ArrayBuffer>): number {
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  must(header.length >= 32 && view.getUint32(0) === MAGIC, msg`it has no qcow2 header`);
  return 2 ** view.getUint32(20);
}

function virtualSize(view: DataView): bigint {
  const bytes = view.getBigUint64(24);
  must(bytes > 0n && bytes <= MAX_VIRTUAL_BYTES, `its size of ${bytes} bytes is out of bounds`);
  return bytes;
}

/**
 * The path of the backing file as an image has it, perhaps relative to the image, or undefined if the image
 * has none or is not in this format.
 * @throws VirtxError invalid: the name is not within these bytes
 */
export function backingName(start: Uint8Array<ArrayBuffer>): string | undefined {
  const name = backingReference(start);
  // QEMU writes the name as a part of a JSON text if the backing file needs further options.
  const [, named = name] = /^json:.*"(?:file\.)?filename": ?"([^"]+)"/.exec(name ?? "") ?? [];
  return named?.replace(/^file:/, "");
}

/** Whether an image is a qcow2 file of version 2 (compat=0.10), which cannot store dirty bitmaps. */
export function isVersion2(start: Uint8Array<ArrayBuffer>): boolean {
  const view = new DataView(start.buffer, start.byteOffset, start.byteLength);
  return start.length >= 8 && view.getUint32(0) === MAGIC && view.getUint32(4) === 2;
}

/** Whether a qcow2 image has internal snapshots, as those of virsh or `qemu-img snapshot`. */
export function hasInternalSnapshots(start: Uint8Array<ArrayBuffer>): boolean {
  const view = new DataView(start.buffer, start.byteOffset, start.byteLength);
  return start.length >= 64 && view.getUint32(0) === MAGIC && view.getUint32(60) > 0;
}

/** Whether an image keeps its data in another file. */
export function hasDataFile(start: Uint8Array<ArrayBuffer>): boolean {
  const view = new DataView(start.buffer, start.byteOffset, start.byteLength);
  if (start.length < MIN_HEADER_V3 || view.getUint32(0) !== MAGIC || view.getUint32(4) < 3) return false;
  return (view.getBigUint64(72) & INCOMPATIBLE.dataFile) !== 0n;
}

/**
 * The reference to the backing file as it is in the header: a path, a URL, or options as JSON. Undefined if
 * there is none. It ends at the first zero byte, as for QEMU and libvirt.
 * @throws VirtxError invalid: the reference is not within these bytes, or not in UTF-8, so that virtxd cannot
 * find the file
 */
export function backingReference(start: Uint8Array<ArrayBuffer>): string | undefined {
  const view = new DataView(start.buffer, start.byteOffset, start.byteLength);
  if (start.length < 72 || view.getUint32(0) !== MAGIC) return undefined;
  const [at, bytes] = [Number(view.getBigUint64(8)), view.getUint32(16)];
  if (at === 0 || bytes === 0) return undefined;
  must(at + bytes <= start.length, msg`the name of its backing file is misplaced`);
  const name = start.subarray(at, at + bytes);
  const end = name.indexOf(0);
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
      name.subarray(0, end < 0 ? bytes : end),
    );
  } catch (error) {
    throw new VirtxError("invalid", msg`the name of its backing file is not in UTF-8`, { cause: error });
  }
}

/** The type of the header extension with the name of the backing file's format. */
const BACKING_FORMAT = 0xe2792aca;

/** The formats that an image names for its backing file: one, or none, or several if its header is forged. */
export function backingFormats(start: Uint8Array<ArrayBuffer>): readonly string[] {
  const view = new DataView(start.buffer, start.byteOffset, start.byteLength);
  if (start.length < MIN_HEADER_V3 || view.getUint32(0) !== MAGIC) return [];
  const formats: string[] = [];
  const end = Math.min(start.length, Number(view.getBigUint64(8))); // the name follows the extensions
  let at = view.getUint32(4) < 3 ? 72 : view.getUint32(100);
  while (at + 8 <= end && view.getUint32(at) !== 0) {
    const [type, bytes] = [view.getUint32(at), view.getUint32(at + 4)];
    if (type === BACKING_FORMAT) {
      formats.push(new TextDecoder().decode(start.subarray(at + 8, at + 8 + bytes)));
    }
    at += 8 + 8 * Math.ceil(bytes / 8);
  }
  return formats;
}

/** Whether the backing file of an image is read as raw, and so has none itself, whatever is in it. */
export function hasRawBase(start: Uint8Array<ArrayBuffer>): boolean {
  const formats = backingFormats(start);
  return formats.length > 0 && formats.every((format) => format === "raw");
}

function incompatibleFeatures(view: DataView): bigint {
  must(view.byteLength >= MIN_HEADER_V3, msg`its header is cut short`);
  const features = view.getBigUint64(72);
  must((features & INCOMPATIBLE.corrupt) === 0n, msg`it is marked corrupt`);
  must((features & INCOMPATIBLE.dataFile) === 0n, msg`it has an external data file`);
  must(
    (features & ~KNOWN) === 0n,
    msg`it has features that are not known (0x${(features & ~KNOWN).toString(16)})`,
  );
  return features;
}

function checkVersion3(view: DataView, clusterBits: number, features: bigint): void {
  const refcountOrder = view.getUint32(96);
  must(refcountOrder <= 6, msg`its refcounts of 2^${refcountOrder} bits are out of bounds`);
  const length = view.getUint32(100);
  must(
    length >= MIN_HEADER_V3 && length <= 1 << clusterBits && length % 8 === 0,
    msg`its header length of ${length} is out of bounds`,
  );
  const compression = length > MIN_HEADER_V3 && view.byteLength > MIN_HEADER_V3 ? view.getUint8(104) : 0;
  const announced = (features & INCOMPATIBLE.compression) !== 0n;
  must(
    compression <= 1 && announced === (compression !== 0),
    msg`its compression type ${compression} is not known`,
  );
}

/** Checks that a table starts at a cluster after the header and ends within the file. */
function checkTable(name: string, at: bigint, bytes: bigint, clusterBytes: bigint, fileBytes: number): void {
  must(
    at >= clusterBytes && at % clusterBytes === 0n && at + bytes <= BigInt(fileBytes),
    msg`its ${safe(name)} is misplaced`,
  );
}

function must(condition: boolean, reason: MessageLike): asserts condition {
  if (!condition) throw new VirtxError("invalid", reason);
}
