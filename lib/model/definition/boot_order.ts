// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A boot order names devices by kind and position: disk0, cdrom0, net1. Unlike IDs, paths and MAC addresses,
 * those names also hold for a VM that does not exist yet, and for a copy.
 */
import { DiskDevice } from "../enums.ts";
import { allDisks, type Disk, type Net, type NetworkBoot, type Vmdef } from "../vm.ts";
import { matchDisks, matchNets } from "./same_devices.ts";

export const BOOT_NAME = /^(disk|cdrom|net)(0|[1-9]\d?)$/;

/** The names of these disks and CD-ROM drives, and then of the NICs. */
export function bootNames(areDrives: readonly boolean[], nics: number): readonly string[] {
  const counts = { disk: 0, cdrom: 0 };
  return [
    ...areDrives.map((isDrive) => isDrive ? `cdrom${counts.cdrom++}` : `disk${counts.disk++}`),
    ...Array.from({ length: nics }, (_, at) => `net${at}`),
  ];
}

/** The devices of a VM by their names in a boot order. The OS disk is the first. */
export function bootDevices(def: Vmdef): ReadonlyMap<string, Disk | Net> {
  const disks = allDisks(def);
  const names = bootNames(disks.map(({ device }) => device === DiskDevice.cdrom), def.nets.length);
  return new Map([...disks, ...def.nets].map((device, at) => [names[at] ?? "", device]));
}

/** The order unless one is chosen: the OS disk, the CD-ROMs, and with network boot the first NIC. */
export function defaultBootOrder(def: Vmdef): readonly string[] {
  const disks = [...bootDevices(def).keys()].filter((name, at) => at === 0 || name.startsWith("cdrom"));
  return withNetworkBoot(disks, def.network_boot);
}

function withNetworkBoot(order: readonly string[], when: NetworkBoot | undefined): readonly string[] {
  if (when === undefined) return order;
  const disks = order.filter((name) => !name.startsWith("net"));
  return { first: ["net0", ...disks], last: [...disks, "net0"], none: disks }[when];
}

/**
 * The old order, for a change that names none. It stays with its devices when others are removed.
 * @param networkBoot moves the NICs within it
 */
export function keptBootOrder(
  def: Vmdef,
  old: Vmdef | undefined,
  networkBoot: NetworkBoot | undefined,
): readonly string[] | undefined {
  if (!old?.boot_order?.length) return undefined;
  const oldNames = [...bootDevices(old).keys()];
  const formerNames = [
    ...matchDisks(allDisks(old), allDisks(def)).map((at) => oldNames[at]),
    ...matchNets(old.nets, def.nets).map((at) => `net${at}`),
  ];
  const names = [...bootDevices(def).keys()];
  return withNetworkBoot(
    old.boot_order.flatMap((name) => names[formerNames.indexOf(name)] ?? []),
    networkBoot,
  );
}

/**
 * Gives a definition this order, which takes the place of `network_boot`. Devices that it lacks are skipped,
 * because restores and copies may leave some out. The OS disk comes last unless it is named.
 */
export function withBootOrder(def: Vmdef, order: readonly string[] | undefined): Vmdef {
  if (order === undefined) return def;
  const { network_boot: _, ...rest } = def;
  const names = [...bootDevices(def).keys()];
  const present = order.filter((name) => names.includes(name));
  return { ...rest, boot_order: [...new Set([...present, ...names.slice(0, 1)])] };
}
