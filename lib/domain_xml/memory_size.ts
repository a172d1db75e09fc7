// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, integer, trimmedText, type XmlElement } from "./xml/element.ts";

/**
 * Bytes per unit of libvirt's scaled integers (formatdomain, "memory"). The XML that libvirt prints only uses
 * KiB.
 */
const UNITS: ReadonlyMap<string, number> = new Map([
  ["b", 1],
  ["bytes", 1],
  ["KB", 1e3],
  ["k", 2 ** 10],
  ["KiB", 2 ** 10],
  ["MB", 1e6],
  ["M", 2 ** 20],
  ["MiB", 2 ** 20],
  ["GB", 1e9],
  ["G", 2 ** 30],
  ["GiB", 2 ** 30],
  ["TB", 1e12],
  ["T", 2 ** 40],
  ["TiB", 2 ** 40],
]);

/** Memory in MiB, rounded up. */
export function memoryMiB(memory: XmlElement | undefined): number {
  const unit = UNITS.get(attribute(memory, "unit") ?? "KiB") ?? 2 ** 10;
  return Math.ceil((integer(trimmedText(memory)) ?? 0) * unit / 2 ** 20);
}
