// SPDX-License-Identifier: GPL-2.0-or-later
/** The IDs of a VMware VM, in the form that shows its guest the same values under QEMU. */

/**
 * VMware stores the bytes of the SMBIOS table. Windows reads the first three fields as little-endian. Linux
 * does so from SMBIOS 2.6 on (DSP0134 §7.2.1), which came with virtual hardware 13.
 * @param written 32 hex digits, with any separators
 */
export function biosUuid(
  written: string,
  guest: { readonly hardware: number; readonly hasOldSmbios: boolean; readonly isWindows: boolean },
): string | undefined {
  const fields = uuidFields(written.replace(/[\s-]/g, "").toLowerCase());
  const isSwapped = guest.isWindows || guest.hardware >= 13 && !guest.hasOldSmbios;
  return fields?.map((field, at) => isSwapped && at < 3 ? field.match(/../g)?.reverse().join("") : field)
    .join("-");
}

/** Joins the two signed halves of a generation ID, as libvirt's virVMXParseGenID does. */
export function generationId(halves: readonly string[]): string | undefined {
  if (!halves.every((half) => /^-?\d{1,20}$/.test(half))) return undefined;
  const digits = halves.map((half) => BigInt.asUintN(64, BigInt(half)).toString(16).padStart(16, "0"));
  return uuidFields(digits.join(""))?.join("-");
}

function uuidFields(digits: string): string[] | undefined {
  const isValid = /^(?!0+$|f+$)[0-9a-f]{32}$/.test(digits);
  return isValid ? /^(.{8})(.{4})(.{4})(.{4})(.{12})$/.exec(digits)?.slice(1) : undefined;
}
