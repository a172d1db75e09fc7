// SPDX-License-Identifier: GPL-2.0-or-later
/** What the cluster has chosen for a VM: paths, sizes, MAC addresses and IP addresses. */
import type { Fields, Step } from "../../../../cli/apply/kind.ts";
import { completeDisk } from "../../../../cli/definition/disks.ts";
import { formatSize } from "../../../../cli/output/units.ts";
import { ifAnswered } from "../../../../client/optional.ts";
import type { VmItem } from "../../../../client/vms.ts";
import { staticAddresses } from "../../../../model/definition/cloud_init.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { networkOf } from "../../../../model/network.ts";
import { allDisks, type Disk, type Net, type Vmdef } from "../../../../model/vm.ts";
import { UNKNOWN, type Value, type Values } from "../protocol/values.ts";
import type { View } from "./session.ts";

/** Marks an entry with its position, through the merge with a preset or template. */
const POSITION = Symbol("position");

/** See Driver.generatedValues. */
export async function generatedValues(fields: Fields, { vm }: Step, view: View): Promise<Values> {
  if (!vm?.def || !vm.now) return {};
  const { def, now } = vm;
  const ofDisk = (disk: Disk | undefined): Values =>
    disk && allDisks(now.def).some(({ path }) => path === disk.path)
      ? { path: disk.path || null, size: disk.size > 0 ? formatSize(disk.size, "") : UNKNOWN }
      : { path: UNKNOWN, size: UNKNOWN };
  const ofNet = async (net: Net, index: number): Promise<Values> => {
    const assigned = await assignedTo(now.uuid, net, view);
    const wished = index === 0 ? staticsOf(def).find((address) => !address.includes(":")) : undefined;
    return { mac: net.mac || UNKNOWN, ip: assigned ? wished ?? assigned[0] ?? UNKNOWN : null };
  };
  return {
    osdisk: ofDisk(def.osdisk),
    disk: (await disksOfEntries(fields, def, now.def, view)).map(ofDisk),
    net: await Promise.all(def.nets.map(ofNet)),
  };
}

/** The disk of `def` for each entry of `disks`. A base adds entries, and the OS disk moves to the front. */
async function disksOfEntries(
  fields: Fields,
  def: Vmdef,
  old: Vmdef,
  view: View,
): Promise<readonly (Disk | undefined)[]> {
  const own = [fields.disks ?? []].flat().map((entry, index) => ({ ...entry, [POSITION]: index }));
  const marked: Fields = { ...fields, disks: own };
  const whole = fields.preset ?? fields.template
    ? (await view.files.open(def.name, marked, old)).fields
    : marked;
  const entries = [whole.disks].flat().map((entry) => Object(entry));
  const osIndex = entries.findIndex(({ device, path = "" }) =>
    device ? device !== "cdrom" : completeDisk({ path }).device !== DiskDevice.cdrom
  );
  const disks = whole.osdisk ? def.disks : def.disks.toSpliced(Math.max(0, osIndex), 0, def.osdisk);
  return own.map((_, index) => disks[entries.findIndex((entry) => entry[POSITION] === index)]);
}

/** A NIC's addresses, its first one first. Empty if they are unknown, undefined if it is assigned none. */
async function assignedTo(uuid: string, net: Net, view: View): Promise<readonly string[] | undefined> {
  const network = networkOf(net);
  if (!network) return undefined;
  const networks = await ifAnswered(view.list("GET /networks"));
  if (networks?.items.some(({ name, subnet }) => name === network && subnet === "")) return undefined;
  const holders = (await view.assignedTo(uuid, network) ?? []).filter(({ mac }) => mac === net.mac);
  return holders.sort((one, other) => Number(one.extra ?? false) - Number(other.extra ?? false))
    .flatMap(({ addresses }) => addresses);
}

/** A host records the addresses of a VM that is off a moment after its definition. */
export async function hasItsAddresses(uuid: string, { nets }: Vmdef, view: View): Promise<boolean> {
  for (const net of nets) {
    const assigned = await assignedTo(uuid, net, view);
    const isMissing = assigned && (net.ip ? assigned[0] !== net.ip : assigned.length === 0);
    if (isMissing && await view.assignedTo(uuid, networkOf(net) ?? "")) return false;
  }
  return true;
}

/**
 * What the guest reports, or else what the VM is assigned. What only a guest can tell keeps its last value.
 * @returns undefined if nothing is known
 */
export async function addressesOfVm(
  vm: VmItem,
  def: Vmdef | undefined,
  view: View,
  last: Value | undefined,
): Promise<readonly string[] | undefined> {
  const reported = await view.addressesOf(vm);
  if (reported?.length) return reported;
  if (def === undefined) return undefined;
  const byNic = await Promise.all(def.nets.map((net) => assignedTo(vm.uuid, net, view)));
  const assigned = def.nets.flatMap(({ ip }, index) => byNic[index]?.length ? byNic[index] : ip ?? []);
  const known = [...new Set([...assigned, ...staticsOf(def)])];
  const isLastValid = Array.isArray(last) && def.nets.length > 0 && known.every((one) => last.includes(one));
  return isLastValid
    ? last
    : known.sort((one, other) => Number(one.includes(":")) - Number(other.includes(":")));
}

function staticsOf({ cloud_init }: Vmdef): readonly string[] {
  return staticAddresses(cloud_init).map((cidr) => cidr.replace(/\/.*/, ""));
}
