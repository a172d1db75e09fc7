// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, DiskProvisioning } from "../../model/enums.ts";
import { DEVICES_ROOT, isBelow } from "../../model/paths.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { isWipedWithVm, type WipeMode } from "../../model/wipe.ts";
import type { WipeRequest } from "./lun_wipes.ts";

/**
 * The wipes that a definition asks for in the way of the prototype: a LUN that is new to the VM has a `prov`.
 * Thin discards it, and thick writes zeros.
 * @param old undefined for a new VM
 */
export function provisioningWipes(vm: string, def: Vmdef, old?: Vmdef): WipeRequest {
  const before = new Set(old === undefined ? [] : allDisks(old).map(({ path }) => path));
  const luns = allDisks(def)
    .filter((disk) => disk.device === DiskDevice.lun && disk.prov !== DiskProvisioning.none)
    .filter(({ path }) => !before.has(path))
    .map(({ path, prov }) => ({ path, mode: prov === DiskProvisioning.thin ? "discard" : "zero" } as const));
  return { subject: vm, luns, rate: 0, partitioned: false };
}

/** The wipes of a VM that is deleted: its managed block devices. Their partitions are those of its guest. */
export function deletionWipes(vm: string, def: Vmdef, mode: WipeMode, rate = 0): WipeRequest {
  const luns = allDisks(def).filter(isWipedWithVm).map(({ path }) => ({ path, mode }));
  return { subject: vm, luns, rate, partitioned: true };
}

/** A warning about the block devices that {@link deletionWipes} leaves out, or undefined. */
export function unmanagedDevices(def: Vmdef): string | undefined {
  const left = allDisks(def).filter((disk) => isBelow(disk.path, DEVICES_ROOT) && !isWipedWithVm(disk));
  if (left.length === 0) return undefined;
  return `not wiped, as they are not managed (virtx storage wipe does it): ${
    left.map(({ path }) => `"${path}"`).join(", ")
  }`;
}
