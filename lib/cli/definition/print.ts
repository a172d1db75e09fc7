// SPDX-License-Identifier: GPL-2.0-or-later
import {
  DiskBus,
  DiskDevice,
  DiskManagement,
  DiskProvisioning,
  Firmware,
  NetModel,
  NetType,
} from "../../model/enums.ts";
import { networkOf } from "../../model/network.ts";
import { type Cpudef, type Disk, type Net, type Vmdef } from "../../model/vm.ts";
import { wordOf } from "../../model/words.ts";
import { given } from "../../std/given.ts";
import { formatSize } from "../output/units.ts";
import { completeDisk } from "./disks.ts";
import type { Format } from "./format.ts";
import { hardwareOf } from "./hardware.ts";
import { profileOf } from "../../model/definition/os_profile.ts";
import { shownUserData } from "../../model/definition/user_data.ts";
import { withNeededLimits } from "../../model/definition/recreation.ts";

/**
 * A definition as text, with words and units. Reading it returns the same definition, except that a new
 * windows11 VM gets a generation ID: an export that refused one would undo a later `vm modernize`.
 *
 * @param comments whether to list the other possible words in comments. Only YAML has them.
 */
export async function printDefinition(
  def: Vmdef,
  format: Format,
  { comments = false } = {},
): Promise<string> {
  const tree = definitionTree(def);
  switch (format) {
    case "json":
      return JSON.stringify(tree, undefined, 2) + "\n";
    case "yaml":
      return (await import("./print_yaml.ts")).printYaml(tree, comments);
    case "toml": {
      const { stringify } = await import("smol-toml");
      return stringify(tree).trimStart();
    }
  }
}

/** The data of a printed definition, without properties that have their default. */
export function definitionTree(def: Vmdef): Record<string, unknown> {
  const { name, memory, osdisk, disks, nets, vlanid, numa, genid, custom } = def;
  // When the list is read, the first disk that is no CD-ROM becomes the OS disk.
  const named = osdisk.device === DiskDevice.cdrom;
  const list = (named ? disks : [osdisk, ...disks]).map(diskTree);
  return {
    name,
    ...(def.description && { description: def.description }),
    ...(def.os && { os: def.os }),
    cpus: cpuTree(def.cpudef),
    memory: memoryTree(memory),
    firmware: wordOf(Firmware, def.firmware),
    ...((def.secure_boot || profileOf(def.os)) && { secure_boot: def.secure_boot ?? false }),
    ...((def.tpm || profileOf(def.os)) && { tpm: def.tpm ?? false }),
    ...(def.network_boot && { network_boot: def.network_boot }),
    ...(named && { osdisk: diskTree(osdisk) }),
    ...(list.length > 0 && { disks: list }),
    ...(nets.length > 0 && { nets: nets.map(netTree) }),
    ...(vlanid !== 0 && { vlan: vlanid }),
    ...(numa.placement && { numa: { placement: true } }),
    ...(genid !== "" && { genid }),
    ...(def.on_io_error && { on_io_error: def.on_io_error }),
    ...(def.watchdog && { watchdog: def.watchdog }),
    ...(def.cloud_init && { cloud_init: def.cloud_init }),
    ...hardwareOf({ ...def, user_data: shownUserData(def) }),
    ...(def.hugepage_size && { hugepage_size: sizeText(def.hugepage_size) }),
    ...(withNeededLimits(def).relaxed_limits && { relaxed_limits: true }),
    ...(custom.length > 0 && { custom: customTree(custom) }),
  };
}

function sizeText(mib: number): string {
  return formatSize(mib, "");
}

function memoryTree({ total, hp, max }: Vmdef["memory"]): unknown {
  const size = sizeText(total);
  return hp || max ? { size, ...(hp && { hugepages: true }), ...(max && { max: sizeText(max) }) } : size;
}

function cpuTree({ model, nodes, sockets, cores, threads, online }: Cpudef): unknown {
  return {
    model,
    ...(nodes !== 1 && { nodes }),
    ...(sockets !== 1 && { sockets }),
    cores,
    ...(threads !== 1 && { threads }),
    ...(online && { online }),
  };
}

function diskTree(disk: Disk): unknown {
  const { path, size, device, bus, man, prov } = disk;
  const implied = completeDisk({ path, size, device, bus, man });
  return {
    ...(disk.label && { name: disk.label }),
    path,
    ...(size !== 0 && { size: sizeText(size) }),
    ...(device !== completeDisk({ path }).device || device !== DiskDevice.disk
      ? { device: wordOf(DiskDevice, device) }
      : {}),
    bus: wordOf(DiskBus, bus),
    management: wordOf(DiskManagement, man),
    ...(prov !== DiskProvisioning.none || implied.prov !== prov
      ? { provisioning: wordOf(DiskProvisioning, prov) }
      : {}),
    ...(disk.iops && { iops: disk.iops }),
    ...(disk.bandwidth && { bandwidth: sizeText(disk.bandwidth) }),
    ...given({
      cache: disk.cache,
      aio: disk.aio,
      keep: disk.keep,
      skip_backup: disk.skip_backup,
      detect_zeroes: disk.detect_zeroes,
      iothread: disk.iothread,
    }),
    ...given({ discard: disk.discard, serial: disk.serial, image: disk.image, source: disk.source }),
    ...given({ readonly: disk.readonly, linked: disk.linked, backup: disk.backup }),
  };
}

function netTree(net: Net): unknown {
  const { name, nettype, model, mac, link, vlan, trunk, mtu, bandwidth, queues, ip, extra_ips, firewall } =
    net;
  const managed = networkOf(net);
  return {
    ...(net.label && { name: net.label }),
    ...(managed ? { managed } : nettype === NetType.bridge ? { bridge: name } : { network: name }),
    model: wordOf(NetModel, model),
    ...(mac !== "" && { mac }),
    ...given({ link, vlan, trunk, mtu, queues, ip, extra_ips, firewall }),
    ...(bandwidth && { bandwidth: sizeText(bandwidth) }),
  };
}

/**
 * Custom fields as a table, unless it would lose some or change their order: JavaScript puts numeric keys
 * first.
 */
function customTree(custom: Vmdef["custom"]): unknown {
  const table = Object.fromEntries(custom.map(({ name, value }) => [name, value]));
  const names = Object.keys(table);
  const kept = names.length === custom.length && custom.every(({ name }, index) => name === names[index]);
  return kept ? table : custom;
}
