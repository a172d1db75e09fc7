// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Tells the limits of shape from the other rules of a definition.
 *
 * A limit of shape only keeps typing errors out of new VMs. Other tools exceed them, and such a VM must still
 * come back from a backup, an export or a replica, so `relaxed_limits` lifts them. Anybody can set that field
 * or forge an export. A rule therefore belongs here only if breaking it reaches nothing of the host or of
 * another VM, escapes no quota, and causes no unbounded work.
 */
import type { FieldIssue } from "../error.ts";
import { CUSTOM_VALUE_MAX, MEMORY_MAX_MIB, RELAXED_ITEMS_MAX, SHOWN_NAME_MAX, VLAN_MAX } from "../limits.ts";
import { networkOf } from "../network.ts";
import { IMAGES_ROOT, isBelow } from "../paths.ts";
import { textProblem } from "../rules.ts";
import { allDisks, type Disk, isCopy, isWritten, type Net, type Vmdef } from "../vm.ts";
import { isKeptNet } from "./kept.ts";

/** Whether an issue of a definition only says that it exceeds a limit of shape. */
export function isShapeLimit({ field }: FieldIssue, def: Vmdef): boolean {
  const [, list, index = "-1", part] = /^(osdisk|disks|nets|custom)(?:\[(\d+)\])?\.(\w+)$/.exec(field) ?? [];
  const position = Number(index);
  if (part === undefined) return isLimitOfVm(field, def);
  if (list === "custom") {
    return part === "value" && [...def.custom[position]?.value ?? ""].length <= CUSTOM_VALUE_MAX;
  }
  if (list === "nets") return isLimitOfNet(part, def.nets[position]);
  return isLimitOfDisk(part, allDisks(def), position + 1);
}

function isLimitOfVm(field: string, def: Vmdef): boolean {
  const { memory, cpudef } = def;
  switch (field) {
    case "name":
      return def.name.trim() !== "" && textProblem(def.name, SHOWN_NAME_MAX) === undefined;
    case "cpudef.model":
      return cpudef.model === ""; // QEMU chooses
    case "memory.total":
      return Number.isInteger(memory.total) && memory.total >= cpudef.nodes && memory.total <= MEMORY_MAX_MIB;
    case "memory.max":
      return (memory.max ?? 0) >= memory.total;
    case "disks":
    case "nets":
      return def[field].length <= RELAXED_ITEMS_MAX;
    case "cpu_features":
    case "boot_order":
      return (def[field] ?? []).every((word, at) =>
        at < RELAXED_ITEMS_MAX && /^[+-]?\w[\w.-]{0,63}$/.test(word)
      );
    case "serial_ports":
      return (def.serial_ports ?? 0) > 0 && (def.serial_ports ?? 0) <= RELAXED_ITEMS_MAX;
    case "smbios":
      return !Object.values(def.smbios ?? {}).flat().some(looksLikePath);
    default:
      return ["description", "network_boot", "cpu_shares", "cpu_quota"].includes(field);
  }
}

/** Other hosts refuse a definition with such a text; see domain_xml/checks/trust.ts. */
export function looksLikePath(text: string | undefined): boolean {
  return text?.trimStart().startsWith("/") ?? false;
}

function isLimitOfDisk(part: string, disks: readonly Disk[], position: number): boolean {
  const disk = disks[position];
  if (disk === undefined) return false;
  const isSameMedium = (other: Disk): boolean =>
    other.path === disk.path && other.device === disk.device && !isWritten(other) && !isCopy(other);
  switch (part) {
    case "path":
      // One ISO in two drives. All rules for its path apply to the first.
      return isSameMedium(disk) && disks.slice(0, position).some(isSameMedium);
    case "readonly":
      return isBelow(disk.path, IMAGES_ROOT);
    case "serial":
      return !looksLikePath(disk.serial);
    default:
      return ["iops", "bandwidth", "aio"].includes(part);
  }
}

/** A managed network isolates its guests, so all of its rules apply. */
function isLimitOfNet(part: string, net: Net | undefined): boolean {
  if (net === undefined) return false;
  if (part === "bandwidth" || part === "queues") return true;
  if (networkOf(net) !== undefined) return false;
  // libvirt reads other spellings too, which the search for another VM's address would miss.
  if (part === "mac") return /^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/.test(net.mac);
  if (part === "vlan" || part === "trunk") {
    return [net.vlan ?? 0, ...net.trunk ?? []].every((id) => id >= 0 && id <= VLAN_MAX + 1);
  }
  if (part !== "name") return part === "mtu";
  return !isKeptNet(net) && /^(?!\.{1,2}$)[^/]+$/.test(net.name) &&
    textProblem(net.name, SHOWN_NAME_MAX) === undefined;
}
