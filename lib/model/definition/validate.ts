// SPDX-License-Identifier: GPL-2.0-or-later
import { isSameData } from "../../std/json.ts";
import { backupRuleProblem } from "../storage/backup.ts";
import { damagedKeys, family, validateCloudInit } from "./cloud_init.ts";
import { chipsetOf } from "../cluster/machine_type.ts";
import { DiskBus, DiskDevice, Firmware, NetModel, NetType } from "../enums.ts";
import type { FieldIssue } from "../error.ts";
import { HARDWARE_FIELDS } from "../vm_fields.ts";
import { type Identity, LABEL, LABEL_RULE } from "./identity.ts";
import { isKeptNet, kindOfNet } from "./kept.ts";
import {
  BRIDGE_NAME_MAX,
  CUSTOM_FIELDS_MAX,
  CUSTOM_NAME_MAX,
  CUSTOM_VALUE_MAX,
  DESCRIPTION_MAX,
  EXTRA_DISKS_MAX,
  HUGEPAGE_MIB,
  IDE_DRIVES_MAX,
  INT16_MAX,
  MEMORY_MAX_MIB,
  MTU_MAX,
  MTU_MIN,
  NAME_MAX,
  NET_RATE_MAX,
  NETS_MAX,
  QUEUES_MAX,
  VCPUS_MAX,
  VLAN_MAX,
} from "../limits.ts";
import { EXTRA_IPS_MAX, GROUP_NAME, networkOf, NIC_GROUPS_MAX } from "../network.ts";
import { duplicates, Issues, nameProblem, textProblem, UNPRINTABLE } from "../rules.ts";
import { hasPlaceholder } from "../secret_values.ts";
import { isDeviceSetting, withoutSettings } from "./settings.ts";
import { isShapeLimit } from "./shape_limits.ts";
import { startRuleProblem } from "./start_order.ts";
import { isUuid } from "../uuid.ts";
import { validateDisk } from "./validate_disk.ts";
import { validateHardware } from "./validate_hardware.ts";
import { ruleProblem } from "../placement_rules.ts";
import { allDisks, type CustomField, type Disk, type Net, vcpus, type Vmdef } from "../vm.ts";

/**
 * All problems of a definition whose types and enumerations are already checked: ranges, texts, and
 * combinations of fields. Fields are named like `disks[2].bus`. Whether a host can run the VM is for libvirt
 * to decide.
 *
 * @param old the VM's current definition. Other tools may have made it, and they do not follow these rules.
 * What stays the same is therefore not checked.
 */
export function validateVmdef(def: Vmdef, old?: Vmdef): readonly FieldIssue[] {
  const issues = changedIssues(def, old).filter((issue) => !def.relaxed_limits || !isShapeLimit(issue, def));
  return [...issues, ...damagedKeys(def, old)];
}

function changedIssues(def: Vmdef, old: Vmdef | undefined): readonly FieldIssue[] {
  const issues = issuesOf(def);
  if (old === undefined || issues.length === 0) return issues;
  const disks = stayingItems(allDisks(def).map(unsized), allDisks(old).map(unsized));
  const lists: Readonly<Record<string, ReadonlySet<number>>> = {
    disks: new Set([...disks].map((position) => position - 1)), // the OS disk is the first
    nets: stayingItems(def.nets.map(withoutSettings), old.nets.map(withoutSettings)),
    custom: stayingItems(def.custom, old.custom),
  };
  return issues.filter(({ field }) => {
    const [, name = "", index, part = ""] = /^(\w+)(?:\[(\d+)\])?(?:\.(\w+))?/.exec(field) ?? [];
    if (part === "label") return true;
    if (isDeviceSetting(part)) {
      const device = name === "nets" ? def.nets[Number(index)] : allDisks(def)[Number(index ?? -1) + 1];
      const valueIn = (device: object | undefined) => Object(device)[part];
      return ![...allDisks(old), ...old.nets].some((one) => isSameData(valueIn(one), valueIn(device)));
    }
    if (name === "osdisk") return !disks.has(0);
    if (index !== undefined) return !lists[name]?.has(Number(index));
    if (name === "disks" || name === "nets" || name === "custom") return def[name].length > old[name].length;
    return !isSameData(partOf(def, field), partOf(old, field));
  });
}

/** The positions of the items that are also in the old list. Each old item matches only one new item. */
function stayingItems<T>(items: readonly T[], old: readonly T[]): ReadonlySet<number> {
  const left = [...old];
  return new Set(items.flatMap((item, position) => {
    const at = left.findIndex((before) => isSameData(before, item));
    if (at < 0) return [];
    left.splice(at, 1);
    return [position];
  }));
}

/** The XML of a VM does not contain the sizes of its disks. */
function unsized(disk: Disk): Disk {
  return { ...withoutSettings(disk), size: 0 };
}

/** The part of a definition that the rule for a field depends on, for fields that are not lists. */
function partOf(def: Vmdef, field: string): unknown {
  const { cpudef, memory } = def;
  if (field === "hugepage_size") return [def.hugepage_size, memory, cpudef.nodes];
  if (field === "bus") return [def.machine, def.firmware, allDisks(def).map(({ bus }) => bus)];
  if (field === "boot_order") return [def.boot_order, def.network_boot];
  const setting = HARDWARE_FIELDS.find((name) => name === field);
  if (setting !== undefined) return def[setting];
  if (field.startsWith("cloud_init")) return [def.cloud_init, def.nets.length];
  switch (field) {
    case "secure_boot":
      return def.secure_boot;
    case "network_boot":
      return [def.network_boot, def.nets.length];
    case "name":
      return def.name;
    case "cpudef.model":
      return cpudef.model;
    case "memory.total":
    case "memory.max":
      return [memory, cpudef.nodes];
    case "description":
      return def.description;
    case "vlanid":
      return def.vlanid;
    case "genid":
      return def.genid;
    default:
      return cpudef;
  }
}

function issuesOf(def: Vmdef): readonly FieldIssue[] {
  const issues = new Issues();
  issues.report("name", nameProblem(def.name, NAME_MAX));
  validateCpu(issues, def);
  validateMemory(issues, def);
  validateDisks(issues, def);
  validateIde(issues, def);
  validateNets(issues, def);
  issues.range("vlanid", def.vlanid, 0, VLAN_MAX);
  issues.check(
    def.genid === "" || def.genid === "auto" || isUuid(def.genid),
    "genid",
    'must be empty, "auto" or a UUID in lower case',
  );
  // A description may have several lines.
  issues.report("description", textProblem(def.description?.replace(/[\n\t]/g, " ") ?? "", DESCRIPTION_MAX));
  issues.check(!def.secure_boot || def.firmware === Firmware.uefi, "secure_boot", "needs the firmware uefi");
  const isFromNetwork = (def.network_boot ?? "none") !== "none";
  issues.check(!isFromNetwork || def.nets.length > 0, "network_boot", "needs a NIC");
  validateCloudInit(issues, def);
  validateHardware(issues, def);
  validateCustom(issues, def.custom);
  return issues.found;
}

/**
 * The problem with the new name of a VM, or undefined. In addition to the rules of {@link validateVmdef}, it
 * must not look like a flag, or like another name.
 * @param hasExisted whether a VM comes back with it
 */
export function newNameProblem(name: string, hasExisted: boolean = false): string | undefined {
  if (name.startsWith("-") && !hasExisted) return 'must not begin with "-", as flags do';
  if (name.replaceAll(UNPRINTABLE, "") !== name) {
    return "must not contain marks that change the direction of text";
  }
  return undefined;
}

function validateIde(issues: Issues, def: Vmdef): void {
  const drives = allDisks(def).filter(({ bus }) => bus === DiskBus.ide).length;
  const chipset = chipsetOf(def.machine || (def.firmware === Firmware.uefi ? "q35" : "pc"));
  issues.check(drives === 0 || chipset === "pc", "bus", `must not be ide on ${chipset}; sata is the closest`);
  issues.check(drives <= IDE_DRIVES_MAX, "bus", `must be ide for at most ${IDE_DRIVES_MAX} drives`);
}

/** The names of libvirt's CPU models and modes. */
const CPU_MODEL = /^[A-Za-z0-9][A-Za-z0-9._+-]{0,63}$/;

function validateCpu(issues: Issues, { cpudef }: Vmdef): void {
  issues.check(
    CPU_MODEL.test(cpudef.model),
    "cpudef.model",
    "must be the name of a CPU model, or host-model, host-passthrough or maximum",
  );
  const counts = (["nodes", "sockets", "cores", "threads"] as const).map((field) =>
    issues.range(`cpudef.${field}`, cpudef[field], 1, INT16_MAX)
  );
  if (counts.includes(false)) return;
  issues.check(
    vcpus(cpudef) <= VCPUS_MAX,
    "cpudef",
    `must not give more than ${VCPUS_MAX} virtual CPUs: ` +
      `nodes × sockets × cores × threads is ${vcpus(cpudef)}`,
  );
  issues.range("cpudef.online", cpudef.online ?? 0, 0, vcpus(cpudef));
}

function validateMemory(issues: Issues, { memory, cpudef }: Vmdef): void {
  if (!issues.range("memory.total", memory.total, 1, MEMORY_MAX_MIB)) return;
  if (memory.max) issues.range("memory.max", memory.max, memory.total, MEMORY_MAX_MIB);
  const page = memory.hp ? HUGEPAGE_MIB : 1;
  const nodes = Math.max(1, cpudef.nodes);
  const share = nodes > 1 ? " for each node" : "";
  issues.check(
    memory.total % (page * nodes) === 0,
    "memory.total",
    memory.hp
      ? `must be a multiple of a hugepage's ${HUGEPAGE_MIB} MiB${share}`
      : "must be an even share of whole MiB for each node",
  );
}

function validateDisks(issues: Issues, def: Vmdef): void {
  const max = EXTRA_DISKS_MAX;
  issues.check(def.disks.length <= max, "disks", `must be at most ${max} in addition to the OS disk`);
  const at = (position: number) => position === 0 ? "osdisk" : `disks[${position - 1}]`;
  const disks = allDisks(def);
  for (const [position, disk] of disks.entries()) validateDisk(issues, at(position), disk);
  validateLabels(issues, disks, at, "disk");
  // Several drives may be without a medium.
  const paths = disks.map(({ path, device }, position) =>
    path === "" && device === DiskDevice.cdrom ? `empty ${position}` : path
  );
  for (const position of duplicates(paths)) {
    issues.add(`${at(position)}.path`, "is already used by another disk of this VM");
  }
}

/** A program that knows no labels repeats the ID as well when it copies an entry. The copy gets neither. */
function validateLabels(
  issues: Issues,
  devices: readonly Identity[],
  at: (position: number) => string,
  kind: string,
): void {
  for (const [position, { id, label }] of devices.entries()) {
    if (!label || !issues.check(LABEL.test(label), `${at(position)}.label`, LABEL_RULE)) continue;
    const isUnique = devices.slice(0, position).every((other) =>
      other.label !== label || id && other.id === id
    );
    issues.check(isUnique, `${at(position)}.label`, `is already used by another ${kind} of this VM`);
  }
}

/** Lower case, unicast (IEEE 802: the lowest bit of the first byte is 0), not all zero. */
const MAC = /^(?!00(:00){5}$)[0-9a-f][02468ace](:[0-9a-f]{2}){5}$/;

function validateNets(issues: Issues, { nets, vlanid }: Vmdef): void {
  issues.check(nets.length <= NETS_MAX, "nets", `must be at most ${NETS_MAX}`);
  for (const [position, net] of nets.entries()) {
    const field = `nets[${position}].name`;
    issues.report(field, nameProblem(net.name, NAME_MAX)) && validateNetName(issues, field, net);
    issues.check(
      net.mac === "" || MAC.test(net.mac),
      `nets[${position}].mac`,
      "must be empty or a unicast MAC address, written like 52:54:00:12:34:56",
    );
    validateNetSettings(issues, `nets[${position}]`, net, vlanid);
  }
  validateLabels(issues, nets, (position) => `nets[${position}]`, "NIC");
  // Empty addresses do not count: libvirt chooses them.
  const macs = nets.map((net, position) => net.mac === "" ? `chosen ${position}` : net.mac);
  for (const position of duplicates(macs)) {
    issues.add(`nets[${position}].mac`, "is already used by another NIC of this VM");
  }
}

function validateNetSettings(issues: Issues, at: string, net: Net, vlanid: number): void {
  const { vlan, trunk = [], mtu, bandwidth = 0, queues = 0 } = net;
  issues.range(`${at}.vlan`, vlan ?? 0, 0, VLAN_MAX);
  const ids = [vlan ?? vlanid, ...trunk];
  issues.check(
    trunk.every((id) => Number.isInteger(id) && id >= 1 && id <= VLAN_MAX) &&
      new Set(ids).size === ids.length,
    `${at}.trunk`,
    `must be different ids from 1 to ${VLAN_MAX}, without the VLAN of the NIC itself`,
  );
  validateManagedNet(issues, at, net, ids.some(Boolean));
  if (mtu) issues.range(`${at}.mtu`, mtu, MTU_MIN, MTU_MAX);
  issues.range(`${at}.bandwidth`, bandwidth, 0, NET_RATE_MAX);
  issues.range(`${at}.queues`, queues, 0, QUEUES_MAX) &&
    issues.check(queues === 0 || net.model === NetModel.virtio, `${at}.queues`, "needs the model virtio");
}

function validateManagedNet(issues: Issues, at: string, net: Net, isTagged: boolean): void {
  const { ip, extra_ips = [], firewall = [] } = net;
  if (networkOf(net) === undefined) {
    issues.check(!ip, `${at}.ip`, "needs a managed network");
    issues.check(extra_ips.length === 0, `${at}.extra_ips`, "needs a managed network");
    issues.check(firewall.length === 0, `${at}.firewall`, "needs a managed network");
    return;
  }
  issues.check(!isTagged, `${at}.vlan`, "must be 0 on a managed network, without a trunk");
  issues.check(!net.mtu, `${at}.mtu`, "is set by the managed network");
  issues.check(!ip || family(ip) === 4, `${at}.ip`, "must be an IPv4 address without a prefix length");
  issues.check(
    extra_ips.length <= EXTRA_IPS_MAX && extra_ips.every((one) => family(one) === 4),
    `${at}.extra_ips`,
    `must be at most ${EXTRA_IPS_MAX} IPv4 addresses without prefix lengths`,
  );
  issues.check(
    new Set([ip, ...extra_ips]).size > extra_ips.length,
    `${at}.extra_ips`,
    "must not repeat an address",
  );
  issues.check(
    firewall.length <= NIC_GROUPS_MAX && firewall.every((name) => GROUP_NAME.test(name)),
    `${at}.firewall`,
    `must be at most ${NIC_GROUPS_MAX} names of firewall groups`,
  );
}

/** The names that both Linux accepts for a network device and libvirt's schema for a bridge. */
const BRIDGE_NAME = /^(?!\.{1,2}$)[A-Za-z0-9_.-]+$/;

function validateNetName(issues: Issues, field: string, net: Net): void {
  const { name, nettype } = net;
  if (isKeptNet(net)) {
    issues.add(
      field,
      `must be a bridge or a network: a NIC of type "${kindOfNet(net)}" can only stay as it is`,
    );
  } else if (nettype === NetType.bridge) {
    issues.check(
      BRIDGE_NAME.test(name) && name.length <= BRIDGE_NAME_MAX,
      field,
      `must be at most ${BRIDGE_NAME_MAX} of A-Z a-z 0-9 _ . - for a bridge`,
    );
  } else {
    // libvirt uses the name of a network as a file name.
    issues.check(!name.includes("/") && name !== "." && name !== "..", field, 'must not contain "/"');
  }
}

function validateCustom(issues: Issues, custom: readonly CustomField[]): void {
  issues.check(custom.length <= CUSTOM_FIELDS_MAX, "custom", `must be at most ${CUSTOM_FIELDS_MAX}`);
  for (const [position, field] of custom.entries()) {
    issues.report(`custom[${position}].name`, nameProblem(field.name, CUSTOM_NAME_MAX));
    issues.report(
      `custom[${position}].value`,
      textProblem(field.value, CUSTOM_VALUE_MAX) ?? ruleProblem(field) ?? startRuleProblem(field) ??
        backupRuleProblem(field),
    );
    issues.check(
      !hasPlaceholder(field.value),
      `custom[${position}].value`,
      "has a placeholder for a secret; export the VM as its owner",
    );
  }
  for (const position of duplicates(custom.map((field) => field.name))) {
    issues.add(`custom[${position}].name`, "is already used by another custom field of this VM");
  }
}
