// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells which devices of a new definition are those of the old one. */
import { DiskDevice } from "../enums.ts";
import { isKeptNet } from "./kept.ts";
import type { Disk, Net } from "../vm.ts";

/**
 * Finds the old disk for each new one; -1 if there is none. A copy takes the place of a disk that goes. A
 * CD-ROM drive stays, whatever medium is in it.
 */
export function matchDisks(old: readonly Disk[], wanted: readonly Disk[]): number[] {
  const isDrive = (disk: Disk) => disk.device === DiskDevice.cdrom;
  return matchDevices(old, wanted, [
    (before, after) => before.path === after.path,
    (before, after) => before.path === after.source,
    (before, after) => isDrive(before) && isDrive(after) && before.bus === after.bus,
  ]);
}

/**
 * Finds the old interface for each new one; -1 if there is none. They match by address, otherwise by all
 * their properties, otherwise by position; then the interface gets another address or network. An interface
 * that the model cannot describe only matches itself.
 */
export function matchNets(old: readonly Net[], wanted: readonly Net[]): number[] {
  return matchDevices(old, wanted, [
    (before, after) => before.mac === after.mac && isAlike(before, after),
    (before, after) => !isKeptNet(before) && after.mac !== "" && before.mac === after.mac,
    (before, after) => after.mac === "" && isAlike(before, after),
    (before, _after, at, index) => !isKeptNet(before) && at === index,
  ]);
}

/** As {@link matchNets}, without guesses: no interface must get the VLAN of one that was removed. */
export function surelySameNets(old: readonly Net[], wanted: readonly Net[]): number[] {
  return matchNets(old, wanted).map((at, index) => {
    const [before, after] = [old[at], wanted[index]];
    if (before === undefined || after === undefined || before.mac === after.mac) return at;
    const alike = (nets: readonly Net[]) => nets.filter((net) => isAlike(net, after)).length;
    return after.mac === "" && isAlike(before, after) && alike(old) <= alike(wanted) ? at : -1;
  });
}

function isAlike(before: Net, after: Net): boolean {
  return before.name === after.name && before.nettype === after.nettype && before.model === after.model;
}

/**
 * Whether an old device is the same one as a new device. `at` is the position among the old ones, `index`
 * among the new ones.
 */
type Match<T> = (before: T, after: T, at: number, index: number) => boolean;

/** Each rule is tried on all devices that are left before the next one is. An old device is matched once. */
export function matchDevices<T>(
  old: readonly T[],
  wanted: readonly T[],
  rules: readonly Match<T>[],
): number[] {
  const taken = new Set<number>();
  const found = wanted.map(() => -1);
  for (const same of rules) {
    for (const [index, after] of wanted.entries()) {
      if (found[index] !== -1) continue;
      const at = old.findIndex((before, at) => !taken.has(at) && same(before, after, at, index));
      if (at < 0) continue;
      found[index] = at;
      taken.add(at);
    }
  }
  return found;
}
