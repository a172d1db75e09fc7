// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields of the prototype's definitions (protocol.md §1). */
const OF_VM = [
  ...["name", "cpudef", "memory", "numa", "osdisk", "disks"],
  ...["nets", "vlanid", "firmware", "genid", "custom"],
];
const OF_DISK = ["path", "device", "bus", "man", "prov", "size"];
const OF_NET = ["name", "nettype", "model", "mac"];

/**
 * A field in the body of a request that the prototype would ignore, or undefined. It would then create an
 * empty disk instead of a copy, or put an interface into another VLAN.
 */
export function fieldBeyondPrototype(body: unknown): string | undefined {
  const { vmdef, ...others } = Object(body);
  const { osdisk, disks, nets } = Object(vmdef);
  const beyond = (known: readonly string[], ...parts: unknown[]) =>
    parts.flat().flatMap((part) => Object.keys(Object(part))).find((name) => !known.includes(name));
  return ["clone_of", "once", "snapshot", "start", "stop", "restart", "force_after"].find((name) =>
    name in others
  ) ??
    beyond(OF_VM, vmdef) ?? beyond(OF_DISK, osdisk, disks) ?? beyond(OF_NET, nets);
}
