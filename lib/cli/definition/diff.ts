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
import { allDisks, type Cpudef, type Disk, type Net, vcpus, type Vmdef } from "../../model/vm.ts";
import { wordOf } from "../../model/words.ts";
import { networkOf } from "../../model/network.ts";
import { formatSize } from "../output/units.ts";
import { cloudInitText } from "./cloud_init.ts";
import { hardwareWords } from "./hardware.ts";
import { driveAction, isSameDrive } from "./drive_changes.ts";

/** A difference between two definitions. If an item is only in one of them, the other text is empty. */
export interface Difference {
  /** `memory`, `disk /vms/ds/x.qcow2 bus`, `custom owner`. */
  readonly field: string;
  readonly before: string;
  readonly after: string;
  /** Says it better than the values do: "eject the CD debian.iso". Only for people. */
  readonly action?: string;
}

/** The texts in JSON and YAML are stable between versions, so only people get better ones. */
export type Audience = "programs" | "people";

/** All differences between two definitions. There are none if and only if the definitions are equal. */
export function diffDefinitions(
  before: Vmdef,
  after: Vmdef,
  audience: Audience = "programs",
): readonly Difference[] {
  const { disks, nets } = DEVICES[audience];
  return [
    ...changed("", overall(before), overall(after)),
    ...diffKeys(before, after),
    ...changed("", hardwareWords(before), hardwareWords(after)),
    ...diffPolicy(before, after),
    ...changed(
      "",
      { watchdog: before.watchdog ?? "none" },
      {
        watchdog: after.watchdog ?? before.watchdog ?? "none", // an update that names none keeps it
      },
    ),
    ...diffLists("disk", allDisks(before), allDisks(after), disks),
    ...diffLists("interface", before.nets, after.nets, nets),
    ...diffLists("custom", before.custom, after.custom, CUSTOM),
  ];
}

/** A whole definition in the words of {@link diffDefinitions}, without what it does not have. */
export function describeDefinition(
  def: Vmdef,
  audience: Audience = "programs",
): readonly (readonly [field: string, text: string])[] {
  const { watchdog = "none", on_io_error = "none" } = def;
  const settings = { ...overall(def), watchdog, "on I/O error": on_io_error };
  return [
    ...Object.entries(settings).filter(([field, text]) =>
      field !== "os disk" && !["none", "off"].includes(text)
    ),
    ...Object.entries(hardwareWords(def)),
    ...allDisks(def).map((disk, at) =>
      [`disk ${at}`, [DISKS.label(disk), ...Object.values(DISKS.words(disk))].join(", ")] as const
    ),
    ...def.nets.map((net, at) =>
      [`interface ${at}`, Object.values(DEVICES[audience].nets.words(net)).join(", ")] as const
    ),
    ...def.custom.map(({ name, value }) => [`custom ${name}`, JSON.stringify(value)] as const),
  ];
}

/** Another key may have the same comment. */
function diffKeys(before: Vmdef, after: Vmdef): readonly Difference[] {
  const [old = "", now = ""] = [before, after].map(({ cloud_init }) => cloud_init?.ssh_keys?.join("\n"));
  const isShown = overall(before)["cloud-init"] !== overall(after)["cloud-init"];
  return old === now || isShown ? [] : [{ field: "cloud-init keys", before: old, after: now }];
}

/** An update that names no policy keeps it. */
function diffPolicy(
  { on_io_error: before }: Vmdef,
  { on_io_error: after = before }: Vmdef,
): readonly Difference[] {
  return before === after
    ? []
    : [{ field: "on I/O error", before: before ?? "not chosen", after: after ?? "" }];
}

/** Properties and their values as texts, none of them empty. */
type Words = Readonly<Record<string, string>>;

function overall(def: Vmdef): Words {
  const { name, cpudef, memory, numa, osdisk, vlanid, firmware, genid, os, description } = def;
  return {
    "name": name,
    "description": description ? JSON.stringify(description) : "none",
    "os": os ?? "other",
    "cpus": cpudef.online ? `${cpudef.online} of ${topology(cpudef)}` : topology(cpudef),
    "cpu model": cpudef.model,
    "memory": formatSize(memory.total),
    "max memory": memory.max ? formatSize(memory.max) : "none",
    "hugepages": onOff(memory.hp),
    "numa placement": onOff(numa.placement),
    "os disk": osdisk.path,
    "vlan": vlanid === 0 ? "none" : String(vlanid),
    "firmware": wordOf(Firmware, firmware),
    "secure boot": onOff(def.secure_boot ?? false),
    "tpm": onOff(def.tpm ?? false),
    "network boot": def.network_boot ?? "none",
    "cloud-init": def.cloud_init ? cloudInitText(def.cloud_init) : "none",
    "genid": genid || "none",
  };
}

function onOff(value: boolean): string {
  return value ? "on" : "off";
}

/** `4`, or with more than one socket `8 (2 sockets × 4 cores)`. */
function topology(cpu: Cpudef): string {
  const counts = (["nodes", "sockets", "cores", "threads"] as const).filter((key) => cpu[key] !== 1);
  const simple = counts.every((key) => key === "cores");
  return simple
    ? String(cpu.cores)
    : `${vcpus(cpu)} (${counts.map((key) => `${cpu[key]} ${key}`).join(" × ")})`;
}

/** The values of properties that are left out of a description. */
const USUAL: Words = {
  link: "up",
  iops: "no limit",
  bandwidth: "no limit",
  vlan: "that of the VM",
  mtu: "the usual one",
  queues: "the default",
  aio: "auto",
  "Free page reporting": "on",
  "Hyper-V": "on",
  discard: "no discard",
  iothread: "its own",
  "Boot order": "the default",
  Video: "virtio",
  "Serial ports": "1",
};

function changed(prefix: string, before: Words, after: Words): readonly Difference[] {
  return Object.keys({ ...before, ...after }).filter((key) => before[key] !== after[key]).map((key) => {
    const usual = USUAL[key] ?? "none";
    return { field: prefix + key, before: before[key] ?? usual, after: after[key] ?? usual };
  });
}

/** How to compare and describe the items of a list. */
interface Kind<T> {
  /** Ways to recognise the same item in both lists, the most reliable first. */
  readonly same: readonly ((a: T, b: T, isSamePlace: boolean) => boolean)[];
  readonly label: (item: T) => string;
  readonly words: (item: T) => Words;
  /** See {@link Difference.action}. Undefined is an item that one of the lists lacks. */
  readonly action?: (before: T | undefined, after: T | undefined) => string | undefined;
}

const DISKS: Kind<Disk> = {
  same: [(a, b) => a.path === b.path],
  label: ({ path }) => path || "(empty drive)",
  words: ({ size, device, bus, man, prov, iops, bandwidth, discard, serial, image, source, ...others }) => ({
    ...(others.label && { "name": others.label }),
    ...(others.path !== "" && { "size": size === 0 ? "size of the image" : formatSize(size) }),
    "device": wordOf(DiskDevice, device),
    "bus": wordOf(DiskBus, bus),
    "management": wordOf(DiskManagement, man),
    "provisioning": wordOf(DiskProvisioning, prov),
    ...(iops && { "iops": `${iops} IOPS` }),
    ...(bandwidth && { "bandwidth": `${formatSize(bandwidth)}/s` }),
    ...(discard && { "discard": "discard" }),
    ...cachingWords(others),
    ...(serial && { "serial": `serial number ${serial}` }),
    ...((image ?? source) && { "content": `a copy of ${image ?? source}` }),
  }),
};

const NETS: Kind<Net> = {
  same: [
    (a, b) => a.mac === b.mac && a.name === b.name && a.nettype === b.nettype && a.model === b.model,
    (a, b) => a.mac === b.mac && a.mac !== "",
    (a, b) => Boolean(a.label) && a.label === b.label,
    (a, b) => a.name === b.name && a.nettype === b.nettype,
  ],
  label: ({ mac, name }) => mac || name,
  words: ({ name, nettype, model, mac, link, ...settings }) => ({
    ...(settings.label && { "name": settings.label }),
    "connection": `${wordOf(NetType, nettype)} ${name}`,
    "model": wordOf(NetModel, model),
    "mac": mac || "chosen by libvirt",
    ...(link === "down" && { "link": "down" }),
    ...netSettingWords(settings),
  }),
};

const DEVICES: Readonly<Record<Audience, { readonly disks: Kind<Disk>; readonly nets: Kind<Net> }>> = {
  programs: { disks: DISKS, nets: NETS },
  people: {
    disks: {
      ...DISKS,
      same: [(a, b, isSamePlace) => isSamePlace && isSameDrive(a, b), ...DISKS.same, isSameDrive],
      action: driveAction,
    },
    nets: {
      ...NETS,
      label: (net) => net.mac || (networkOf(net) ?? net.name),
      words: (net) => ({
        ...NETS.words(net),
        ...networkOf(net) && { connection: `managed network ${networkOf(net)}` },
      }),
    },
  },
};

/** How the host reads, writes and keeps a disk, in words. */
export function cachingWords(
  { cache = "none", aio = "auto", detect_zeroes, iothread, readonly, keep, skip_backup }: Partial<Disk>,
): Words {
  return {
    ...(keep && { "keep": "outlives the VM" }),
    ...(skip_backup && { "backups": "not backed up" }),
    ...(readonly && { "access": "read-only" }),
    ...(iothread === false && { "iothread": "no I/O thread" }),
    ...(cache !== "none" && { "cache": `cache ${cache}` }),
    ...(aio !== "auto" && { "aio": `aio ${aio}` }),
    ...(detect_zeroes && { "detection of zeros": "detects zeros" }),
  };
}

/** The settings that an interface has, in words. */
export function netSettingWords(
  { vlan, trunk, mtu, bandwidth, queues, ip, extra_ips, firewall }: Partial<Net>,
): Words {
  return {
    ...(vlan !== undefined && { "vlan": vlan === 0 ? "no VLAN" : `VLAN ${vlan}` }),
    ...(trunk && { "trunk": `trunk ${trunk.join("+")}` }),
    ...(mtu && { "mtu": `MTU ${mtu}` }),
    ...(bandwidth && { "bandwidth": `${formatSize(bandwidth)}/s` }),
    ...(queues && { "queues": `${queues} queues` }),
    ...(ip && { "ip": ip }),
    ...(extra_ips && { "extra_ips": `extra IPs ${extra_ips.join("+")}` }),
    ...(firewall && { "firewall": `firewall ${firewall.join("+")}` }),
  };
}

const CUSTOM: Kind<Vmdef["custom"][number]> = {
  same: [(a, b) => a.name === b.name],
  label: ({ name }) => name,
  words: ({ value }) => ({ "value": JSON.stringify(value) }),
};

function diffLists<T>(
  what: string,
  before: readonly T[],
  after: readonly T[],
  kind: Kind<T>,
): readonly Difference[] {
  const partners = pair(before, after, kind.same);
  const kept = new Set(partners.values());
  const describe = (item?: T): string => item ? Object.values(kind.words(item)).join(", ") : "";
  const compare = (label: string, old: T | undefined, now: T | undefined): readonly Difference[] => {
    const field = `${what} ${label}`;
    const action = kind.action?.(old, now);
    if (old && now && !action) return changed(`${field} `, kind.words(old), kind.words(now));
    return [{ field, before: describe(old), after: describe(now), ...action && { action } }];
  };
  return [
    ...before.flatMap((item) => compare(kind.label(item), item, partners.get(item))),
    ...after.filter((item) => !kept.has(item)).flatMap((item) => compare(kind.label(item), undefined, item)),
    ...diffOrder(
      what,
      before.filter((item) => partners.has(item)),
      after.filter((item) => kept.has(item)),
      partners,
      kind,
    ),
  ];
}

/** Maps each item to the one in the other list that is the same. */
function pair<T>(
  before: readonly T[],
  after: readonly T[],
  signs: Kind<T>["same"],
): ReadonlyMap<T, T> {
  const partners = new Map<T, T>();
  const left = new Set(after);
  for (const same of signs) {
    for (const [at, item] of before.entries()) {
      // A removal shifts the items behind it.
      const successor = after.length < before.length ? undefined : after[at];
      const partner = partners.has(item)
        ? undefined
        : [...left].find((other) => same(item, other, other === successor));
      if (partner === undefined) continue;
      partners.set(item, partner);
      left.delete(partner);
    }
  }
  return partners;
}

/** Whether the common items are in another order. It decides the names of devices in the guest. */
function diffOrder<T>(
  what: string,
  before: readonly T[],
  after: readonly T[],
  partners: ReadonlyMap<T, T>,
  { label }: Kind<T>,
): readonly Difference[] {
  if (before.every((item, index) => partners.get(item) === after[index])) return [];
  const list = (items: readonly T[]) => items.map(label).join(", ");
  return [{ field: `order of ${what}s`, before: list(before), after: list(after) }];
}
