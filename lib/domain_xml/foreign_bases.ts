// SPDX-License-Identifier: GPL-2.0-or-later
import { disksIn } from "./devices/disks.ts";
import { foreignBases } from "./devices/layers.ts";
import { sourcePath } from "./parse_devices.ts";

const NAMES_BASE = /<backingStore\s/;

/** The {@link foreignBases} of a VM's disk. Most VMs have none, and their XML is not parsed. */
export function foreignBasesOf(xml: string, path: string): readonly string[] {
  if (!NAMES_BASE.test(xml)) return [];
  const disk = disksIn(xml).find((one) => sourcePath(one) === path);
  return disk === undefined ? [] : foreignBases(disk);
}

/** Whether any disk of a VM has {@link foreignBases}. */
export function hasForeignBases(xml: string): boolean {
  return NAMES_BASE.test(xml) && disksIn(xml).some((disk) => foreignBases(disk).length > 0);
}
