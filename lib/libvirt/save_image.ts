// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The file in which libvirt keeps a guest's memory (qemu_saveimage.h): a header, the guest's XML, and QEMU's
 * migration stream. The header's numbers have the host's byte order, and all supported hosts are
 * little-endian.
 */
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";

export const MANAGED_SAVE_DIRECTORY = "/var/lib/libvirt/qemu/save";
export const SAVE_HEADER_BYTES = 92;

const MAGIC = "LibvirtQemudSave";
const VERSION = 2;
const RAW_FORMAT = 0;
const OFFSETS = { version: 16, xmlBytes: 20, format: 28 };

const NOT_RAW = msg`libvirt does not save memory as it is here; remove save_image_format from qemu.conf`;

/** @param name libvirt's name of the domain */
export function managedSaveFile(name: string): string {
  return `${MANAGED_SAVE_DIRECTORY}/${name}.save`;
}

/** @throws VirtxError conflict: with this qemu.conf, {@link streamOffset} would refuse the images */
export function requireRawSaves(qemuConf: string): void {
  const formats = [...qemuConf.matchAll(/^\s*save_image_format\s*=\s*["']?(\w+)/gm)];
  if (formats.some(([, format]) => format !== "raw")) throw new VirtxError("conflict", NOT_RAW);
}

/** Where QEMU's stream begins. @throws VirtxError conflict */
export function streamOffset(header: Uint8Array): number {
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  const isKnown = header.length >= SAVE_HEADER_BYTES &&
    new TextDecoder().decode(header.subarray(0, MAGIC.length)) === MAGIC &&
    view.getUint32(OFFSETS.version, true) === VERSION;
  if (!isKnown) {
    throw new VirtxError("conflict", msg`its saved memory is incomplete, or of an unknown format`);
  }
  if (view.getUint32(OFFSETS.format, true) !== RAW_FORMAT) throw new VirtxError("conflict", NOT_RAW);
  return SAVE_HEADER_BYTES + view.getUint32(OFFSETS.xmlBytes, true);
}

/**
 * The start of an image whose stream begins at `offset`. The bytes up to there must be zeros.
 * @throws VirtxError conflict
 */
export function saveHeader(xml: string, offset: number): Uint8Array<ArrayBuffer> {
  const text = new TextEncoder().encode(xml);
  const header = new Uint8Array(SAVE_HEADER_BYTES + text.length);
  if (header.length >= offset) throw new VirtxError("conflict", msg`its definition is too large`);
  const view = new DataView(header.buffer);
  header.set(new TextEncoder().encode(MAGIC));
  view.setUint32(OFFSETS.version, VERSION, true);
  view.setUint32(OFFSETS.xmlBytes, offset - SAVE_HEADER_BYTES, true);
  header.set(text, SAVE_HEADER_BYTES);
  return header;
}
