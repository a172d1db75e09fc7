// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Performance defaults, and the settings that override them. A definition only shows what somebody has
 * chosen, so the metadata tells choices from defaults. Only new and modernized VMs get defaults.
 */
import { hasFeature } from "../model/engine_features.ts";
import { NetModel } from "../model/enums.ts";
import { AIO_MODES } from "../model/hardware.ts";
import { isKeptNet } from "../model/definition/kept.ts";
import { allDisks, type Disk, type Net, vcpus, type Vmdef } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import type { XmlNode } from "./xml/document.ts";
import { attribute, child, children, descend, element, integer, type XmlElement } from "./xml/element.ts";
import { writeEnlightenments } from "./guest_system.ts";
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";
import { diskElements, disksOfElements } from "./parse_devices.ts";
import { isWindows } from "../model/definition/os_profile.ts";

const NAMESPACE = "virtxd-tuning";
/** Each queue costs a thread on the host. oVirt stops here as well. */
const DEFAULT_QUEUES_MAX = 4;

/** Corrects a parsed definition: adds the choices, and hides the defaults. */
export function withTuning(def: Vmdef, domain: XmlElement): Vmdef {
  const entry = metadataEntry(domain, NAMESPACE);
  if (entry === undefined) return def;
  const isChosen = (name: string, key: string, value: string): boolean =>
    localChildren(entry, name).some((one) => attribute(one, key) === value);
  const nodes = diskElements(child(domain, "devices")?.children ?? []);
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk, at): Disk => {
    const aio = AIO_MODES.find((mode) => mode === aioOf(nodes[at]));
    return aio && isChosen("disk", "path", disk.path) ? { ...disk, aio } : disk;
  });
  const nets = def.nets.map((net, at): Net => {
    const { queues = 1, ...others } = net; // libvirt drops a 1
    const isDefault = queues === (defaultQueues(domain) ?? 1) && !isChosen("nic", "index", String(at));
    return !hasQueues(net) ? net : isDefault ? others : { ...net, queues };
  });
  return {
    ...def,
    ...{ osdisk, disks, nets },
    ...attribute(entry, "reporting") === "off" && { free_page_reporting: false },
    ...attribute(entry, "hyperv") === "off" && { hyperv: false },
  };
}

/** The AIO mode of a `<disk>`. */
export function aioOf(disk: XmlElement | undefined): string | undefined {
  return attribute(child(disk, "driver"), "io");
}

/** Whether the guest returns its free memory to the host. */
export function reportsFreePages(domain: XmlElement): boolean {
  return attribute(descend(domain, "devices", "memballoon"), "freePageReporting") === "on";
}

/** False for VMs of other tools: they ran before, whatever the probe for io_uring says. */
export function needsIoUring(domain: XmlElement): boolean {
  return metadataEntry(domain, NAMESPACE) !== undefined &&
    children(child(domain, "devices"), "disk").some((disk) => aioOf(disk) === "io_uring");
}

/**
 * @param domain has everything else of the definition
 * @param old the definition before an update. Without one, every missing default is added
 */
export function writeTuning(domain: XmlNode, def: Vmdef, context: DomainContext, old?: Vmdef): void {
  const queues = old ? defaultQueues(domain) : Math.min(vcpus(def.cpudef), DEFAULT_QUEUES_MAX);
  const hasDefaults = queues !== undefined, devices = domain.child("devices")?.children ?? [];
  const nodes = diskElements(devices);
  const disks = disksOfElements(nodes, allDisks(def));
  const oldDisks = disksOfElements(nodes, old ? allDisks(old) : []);
  for (const [at, node] of nodes.entries()) {
    const disk = disks[at];
    if (disk) writeAio(node, disk, oldDisks[at], hasDefaults ? context.aioModes : undefined);
  }
  for (const [at, node] of devices.filter(({ name }) => name === "interface").entries()) {
    const net = def.nets[at], count = net?.queues ?? (net && hasQueues(net) ? queues : 1) ?? 1;
    if (count === (integer(attribute(node.child("driver"), "queues")) || 1)) continue;
    (node.child("driver") ?? node.append(element("driver"))).set("queues", count > 1 ? count : undefined);
  }
  writeReporting(domain, def, context, old);
  if (isWindows(def.os) && (!isWindows(old?.os) || old?.hyperv !== def.hyperv)) {
    writeEnlightenments(domain, def.hyperv ?? true, context);
  }
  recordChoices(domain, def, queues);
}

/** Undefined if the VM gets no defaults. */
function defaultQueues(domain: XmlElement): number | undefined {
  return integer(attribute(metadataEntry(domain, NAMESPACE), "queues"));
}

function hasQueues(net: Net): boolean {
  return net.model === NetModel.virtio && !isKeptNet(net);
}

function writeAio(node: XmlNode, disk: Disk, before: Disk | undefined, modes?: ReadonlySet<string>): void {
  const driver = node.child("driver"), now = aioOf(node);
  const fits = (mode: string): boolean =>
    mode !== "native" || ["none", "directsync"].includes(attribute(driver, "cache") ?? "");
  if (disk.aio) return (driver ?? node.append(element("driver"))).set("io", disk.aio);
  if (!before?.aio && (now === undefined ? before : fits(now))) return;
  const gains = attribute(node, "device") !== "cdrom" &&
    ["file", "block"].includes(attribute(node, "type") ?? "");
  driver?.set("io", AIO_MODES.find((mode) => gains && modes?.has(mode) && fits(mode)));
}

function writeReporting(domain: XmlNode, def: Vmdef, context: DomainContext, old?: Vmdef): void {
  const balloon = domain.child("devices")?.child("memballoon");
  if (
    !attribute(balloon, "model")?.startsWith("virtio") ||
    !hasFeature("libvirt_free_page_reporting", context.libvirtVersion)
  ) return;
  const isDue = old === undefined
    ? attribute(balloon, "freePageReporting") === undefined
    : old.free_page_reporting !== def.free_page_reporting ||
      (old.memory.hp !== def.memory.hp && defaultQueues(domain) !== undefined);
  // Another VM could take a returned hugepage, and this one would crash when it needs it again.
  const isPinned = def.memory.hp || descend(domain, "memoryBacking", "locked") !== undefined;
  if (isDue) {
    balloon?.set("freePageReporting", def.free_page_reporting === false || isPinned ? undefined : "on");
  }
}

function recordChoices(domain: XmlNode, def: Vmdef, queues: number | undefined): void {
  const off = (value: boolean | undefined): string | undefined => value === false ? "off" : undefined;
  const entry = element(
    "data-tuning",
    { xmlns: NAMESPACE, queues, reporting: off(def.free_page_reporting), hyperv: off(def.hyperv) },
    allDisks(def).flatMap(({ path, aio }) => aio ? element("disk", { path }) : []),
    def.nets.flatMap((net, index) => net.queues === (queues ?? 1) ? element("nic", { index }) : []),
  );
  const content = (of: XmlElement | undefined): string =>
    JSON.stringify(
      (of ? [of, ...of.children] : []).flatMap(({ attributes }) => [...attributes])
        .filter(([name]) => !name.startsWith("xmlns")),
    );
  if (content(entry) === content(metadataEntry(domain, NAMESPACE))) return;
  putMetadata(domain, NAMESPACE, content(entry) === content(undefined) ? undefined : entry);
}
