// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells which devices of a new definition are those of the old one. */
import { DiskDevice } from "../enums.ts";
import { isKeptNet } from "./kept.ts";
import { type Doubt, type Evidence, type Match, matchDevices, type Reading, readingOf } from "./readings.ts";
import type { Disk, Net } from "../vm.ts";

/**
 * Finds the old disk for each new one; -1 if there is none. A copy takes the place of a disk that goes. A
 * CD-ROM drive stays, whatever medium is in it. The IDs of disks do not count: a program that copies an entry
 * or changes its path means another disk.
 */
export function matchDisks(old: readonly Disk[], wanted: readonly Disk[]): number[] {
  const isDrive = (disk: Disk) => disk.device === DiskDevice.cdrom;
  const oldDrives = old.flatMap((disk, at) => isDrive(disk) ? at : []);
  const wantedDrives = wanted.flatMap((disk, at) => isDrive(disk) ? at : []);
  return matchDevices(old, wanted, [
    (before, after) =>
      isDrive(before) && isDrive(after) && Boolean(after.label) && before.label === after.label,
    // Other tools can give a VM several disks with one path.
    (before, after) => before.path === after.path && after.id !== undefined && before.id === after.id,
    (before, after) => isDrive(before) && isDrive(after) && after.id !== undefined && before.id === after.id,
    // Clients send no IDs, and a medium can move to another drive.
    (before, after, at, index) =>
      oldDrives.length === wantedDrives.length && oldDrives[wantedDrives.indexOf(index)] === at &&
      before.bus === after.bus,
    (before, after) => before.path === after.path,
    (before, after) => before.path === after.source,
    (before, after) => isDrive(before) && isDrive(after) && before.bus === after.bus,
  ]);
}

/** The old disks that hold data, and have no place among the new ones. A disk that moves is not removed. */
export function removedDisks(old: readonly Disk[], wanted: readonly Disk[]): readonly Disk[] {
  const staying = matchDisks(old, wanted);
  return old.filter(({ path, device }, at) =>
    !staying.includes(at) && path !== "" && device !== DiskDevice.cdrom
  );
}

/**
 * Finds the old interface for each new one; -1 if there is none. They match by a key, otherwise by their
 * properties, otherwise by position; then the interface gets another address or network. An interface that
 * the model cannot describe only matches itself. See {@link doubtAboutNets}.
 */
export function matchNets(old: readonly Net[], wanted: readonly Net[]): number[] {
  const reading = readingOfNets(old, wanted);
  return matchDevices(old, wanted, [
    ...NET_KEYS,
    (before, after) => "pairs" in reading && reading.pairs.get(after) === before && isAlike(before, after),
    (before, after) => after.mac === "" && isAlike(before, after),
    (before, after) =>
      "pairs" in reading && reading.pairs.get(after) === before && !isKeptNet(before) &&
      isOnSameNetwork(before, after),
    (before, _after, at, index) => !isKeptNet(before) && at === index,
  ]);
}

/** The interfaces without an address of which it is not clear which old one they are, if one is removed. */
export function doubtAboutNets(old: readonly Net[], wanted: readonly Net[]): Doubt<Net> | undefined {
  const reading = readingOfNets(old, wanted);
  const found = matchNets(old, wanted);
  if ("pairs" in reading) return undefined;
  // An entry for another network keeps nothing of the interface whose place it takes.
  const all = reading.doubt.devices;
  const entries = reading.doubt.entries.filter((entry) =>
    all.some((net) => isOnSameNetwork(net, entry) && !found.includes(old.indexOf(net)))
  );
  const devices = all.filter((net) => entries.some((entry) => isOnSameNetwork(net, entry)));
  return devices.length > 1 ? { entries, devices } : undefined;
}

/** As {@link matchNets}, without guesses: no interface must get the VLAN of one that was removed. */
export function surelySameNets(old: readonly Net[], wanted: readonly Net[]): number[] {
  return matchNets(old, wanted).map((at, index) => {
    const [before, after] = [old[at], wanted[index]];
    if (before === undefined || after === undefined || before.mac === after.mac) return at;
    if (NET_KEYS.some((same) => same(before, after, at, index))) return at;
    const alike = (nets: readonly Net[]) => nets.filter((net) => isAlike(net, after)).length;
    const isClear = alike(old) <= alike(wanted) || netsAgree(before, after);
    return after.mac === "" && isAlike(before, after) && isClear ? at : -1;
  });
}

/** What ties an entry to an interface. */
export const NET_KEYS: readonly Match<Net>[] = [
  (before, after) => after.mac !== "" && before.mac === after.mac && isAlike(before, after),
  (before, after) => !isKeptNet(before) && after.mac !== "" && before.mac === after.mac,
  (before, after) => !isKeptNet(before) && Boolean(after.label) && before.label === after.label,
  (before, after) => !isKeptNet(before) && after.id !== undefined && before.id === after.id,
];

/** How interfaces without a key are compared. The two lists give their positions. */
export function netEvidence(old: readonly Net[], wanted: readonly Net[]): Evidence<Net> {
  return {
    agrees: netsAgree,
    isAlike: isOnSameNetwork,
    mayBecome: isOnSameNetwork,
    isLastResort: (before, after) => old.indexOf(before) === wanted.indexOf(after),
    resizes: () => false,
  };
}

function readingOfNets(old: readonly Net[], wanted: readonly Net[]): Reading<Net> {
  const keyed = matchDevices(old, wanted, NET_KEYS);
  const entries = wanted.filter(({ mac }, index) => keyed[index] === -1 && mac === "");
  return readingOf(old.filter((_, at) => !keyed.includes(at)), entries, netEvidence(old, wanted));
}

function netsAgree(before: Net, after: Net): boolean {
  const settings = ({ link, vlan, trunk, mtu, bandwidth, queues, ip, extra_ips, firewall }: Net): string =>
    JSON.stringify([
      link === "down",
      vlan,
      trunk ?? [],
      mtu || 0,
      bandwidth || 0,
      queues || 0,
      ip || "",
      extra_ips ?? [],
      firewall ?? [],
    ]);
  return isAlike(before, after) && settings(before) === settings(after);
}

function isAlike(before: Net, after: Net): boolean {
  return isOnSameNetwork(before, after) && before.model === after.model;
}

export function isOnSameNetwork(before: Net, after: Net): boolean {
  return before.name === after.name && before.nettype === after.nettype;
}
