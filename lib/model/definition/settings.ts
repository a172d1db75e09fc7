// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The settings are the optional fields of a definition, which openSUSE/virtx does not know.
 *
 * A definition only has those that somebody has chosen. An update without one keeps it, and its neutral
 * value removes it.
 */
import { isSameData } from "../../std/json.ts";
import { NEUTRAL_HARDWARE } from "../vm_fields.ts";
import { networkOf } from "../network.ts";
import { keptBootOrder, withBootOrder } from "./boot_order.ts";
import { DEVICE_ID, type Identity, RECORDED_FIELDS, type RecordedDisk } from "./identity.ts";
import { matchDisks, matchNets, surelySameNets } from "./same_devices.ts";
import { allDisks, type Disk, type Net, vcpus, type Vmdef } from "../vm.ts";

/** The settings of each part of a definition, with their neutral values. */
type Neutral<Part> = { readonly [Name in keyof Part]?: Part[Name] };
const OF_VM: Neutral<Vmdef> = {
  ...NEUTRAL_HARDWARE,
  os: "other",
  description: "",
  tpm: false,
  secure_boot: false,
  network_boot: "none",
  cloud_init: {},
};
const OF_DISK: Neutral<Disk> = {
  label: "",
  keep: false,
  skip_backup: false,
  iops: 0,
  bandwidth: 0,
  discard: false,
  readonly: false,
  serial: "",
  cache: "none",
  aio: "auto",
  detect_zeroes: false,
  iothread: true,
};
/** The neutral `vlan` is the `vlanid` of the VM. */
const OF_NET: Neutral<Net> = {
  label: "",
  link: "up",
  vlan: 0,
  trunk: [],
  mtu: 0,
  bandwidth: 0,
  queues: 0,
  ip: "",
  extra_ips: [],
  firewall: [],
};

/** Chooses the value of a setting, or undefined to leave it out. */
type Choice = (wanted: unknown, before: unknown, neutral: unknown) => unknown;

/**
 * What a request asks for: with the settings of the old definition that it does not name, and without neutral
 * values. The devices that stay have their IDs, and new ones have none.
 */
export function withKeptSettings(request: Vmdef, old?: Vmdef): Vmdef {
  const chosen = merged(
    request.memory.hp ? request : { ...request, hugepage_size: 0 },
    old,
    (wanted, before, neutral) => isSameData(wanted ?? before, neutral) ? undefined : wanted ?? before,
  );
  const def = withBootOrder(
    { ...chosen, ...identified(chosen, request, old) },
    request.boot_order ? chosen.boot_order : keptBootOrder(request, old, request.network_boot),
  );
  const { cpudef } = def;
  return cpudef.online
    ? { ...def, cpudef: { ...cpudef, online: Math.min(cpudef.online, vcpus(cpudef)) } }
    : def;
}

/** The devices of `def`, which has the settings for `request`, with their IDs and with unique labels. */
function identified(def: Vmdef, request: Vmdef, old?: Vmdef): Pick<Vmdef, "osdisk" | "disks" | "nets"> {
  const [oldDisks, oldNets] = old === undefined ? [[], []] : [allDisks(old), old.nets];
  const stayingDisks = matchDisks(oldDisks, allDisks(request)).map((at) => oldDisks[at]);
  const sure = surelySameNets(oldNets, request.nets);
  // Without an address, it keeps the one that it has.
  const stayingNets = matchNets(oldNets, request.nets)
    .map((at, index) => request.nets[index]?.mac === "" || at === sure[index] ? oldNets[at] : undefined);
  const taken = new Set([...stayingDisks, ...stayingNets].map((device) => device?.id));
  function identify<Device extends Identity & Pick<RecordedDisk, "backup" | "image" | "recorded">>(
    devices: readonly Device[],
    asked: readonly Identity[],
    staying: readonly (Identity | undefined)[],
  ): Device[] {
    // A label that is asked for outranks one that is merely kept, and an entry outranks its copy.
    const claim = (at: number): number =>
      asked[at]?.label ? staying[at]?.label === asked[at].label ? 2 : 1 : 0;
    return devices.map(({ id: wished, label, origin: _, recorded, ...rest }, at) => {
      const earlier = rest.backup ? wished : recorded?.id;
      const id = staying[at]?.id ??
        (DEVICE_ID.test(earlier ?? "") && !taken.has(earlier) ? earlier : undefined);
      taken.add(id);
      const origin = staying[at] ? staying[at].origin : rest.image;
      const isOutranked = devices.some((other, index) =>
        other.label === label && (claim(index) - claim(at) || at - index) > 0
      );
      return {
        ...id && { id },
        ...label && !isOutranked && { label },
        ...origin && { origin },
        ...rest,
      } as Device;
    });
  }
  const [osdisk = def.osdisk, ...disks] = identify(allDisks(def), allDisks(request), stayingDisks);
  return { osdisk, disks, nets: identify<Net>(def.nets, request.nets, stayingNets) };
}

/** The request for exactly this definition: it removes the settings that only the old one has. */
export function withRemovedSettings(def: Vmdef, old: Vmdef): Vmdef {
  return merged(
    // That tells a return to BIOS from a request that has left the firmware out.
    def.firmware === old.firmware ? def : { ...def, secure_boot: def.secure_boot ?? false },
    old,
    (wanted, before, neutral) => wanted ?? (before === undefined ? undefined : neutral),
  );
}

/** A disk or an interface with only the fields that are no settings. */
export function withoutSettings<Device extends Disk | Net>(device: Device): Device {
  return Object.fromEntries(
    Object.entries(device).filter(([name]) => !RECORDED_FIELDS.includes(name) && !isDeviceSetting(name)),
  ) as Device;
}

/** Whether a field of a disk or of an interface is a setting. */
export function isDeviceSetting(name: string): boolean {
  return Object.hasOwn(OF_DISK, name) || Object.hasOwn(OF_NET, name);
}

/** A NIC that moves loses its address. It keeps its firewall groups only on a managed network. */
function keptOn(net: Net, before: Net | undefined): Net | undefined {
  if (before === undefined || before.name === net.name) return before;
  return {
    ...before,
    ip: undefined,
    extra_ips: undefined,
    firewall: networkOf(net) ? before.firewall : undefined,
  };
}

function merged(def: Vmdef, old: Vmdef | undefined, choose: Choice): Vmdef {
  function merge<Part extends object>(part: Part, before: Part | undefined, neutral: Neutral<Part>): Part {
    const result: Partial<Record<keyof Part, unknown>> = { ...part };
    for (const name of Object.keys(neutral) as (keyof Part)[]) {
      result[name] = choose(part[name], before?.[name], neutral[name]);
      if (result[name] === undefined) delete result[name];
    }
    return result as Part;
  }
  const [oldDisks, oldNets] = old === undefined ? [[], []] : [allDisks(old), old.nets];
  const [diskAt, netAt] = [matchDisks(oldDisks, allDisks(def)), surelySameNets(oldNets, def.nets)];
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk, index) =>
    merge(disk, oldDisks[diskAt[index] ?? -1], OF_DISK)
  );
  // Further addresses go with the first one.
  const cloud_init = def.cloud_init &&
    merge(def.cloud_init, def.cloud_init.address ? old?.cloud_init : undefined, {
      extra_addresses: [],
      extra_gateway: "",
    });
  return {
    ...merge<Vmdef>({ ...def, ...cloud_init && { cloud_init } }, old, OF_VM),
    cpudef: merge(def.cpudef, old?.cpudef, { online: 0 }),
    memory: merge(def.memory, old?.memory, { max: 0 }),
    osdisk,
    disks,
    nets: def.nets.map((net, index) =>
      merge(net, keptOn(net, oldNets[netAt[index] ?? -1]), { ...OF_NET, vlan: def.vlanid })
    ),
  };
}
