// SPDX-License-Identifier: GPL-2.0-or-later
/** The words by which flags select a device. The first one is the device's alone. */
import { networkOf } from "../../model/network.ts";
import type { Disk, Net } from "../../model/vm.ts";

export function namesOfDisk({ path, label, id }: Disk): readonly string[] {
  return [path, ...[label, id].filter((name) => name !== undefined)];
}

export function namesOfNet(net: Net): readonly string[] {
  return [...keysOfNet(net), net.name, networkOf(net) ?? net.name];
}

/** Those that do not name its network. */
export function keysOfNet({ mac, label, id }: Net): readonly string[] {
  return [mac, mac.toUpperCase(), ...[label, id].filter((name) => name !== undefined)];
}
