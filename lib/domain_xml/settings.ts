// SPDX-License-Identifier: GPL-2.0-or-later
/** Writes the settings of a definition (model/settings.ts), for new VMs and for updates alike. */
import { allDisks, type Disk, type Net, type Vmdef } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import type { XmlNode } from "./document.ts";
import { refusal } from "./editing.ts";
import { child, element, type XmlElement } from "./element.ts";
import { writeGuestSystem } from "./guest_system.ts";
import { writeMaxMemory } from "./max_memory.ts";
import { hasForeignCpuList, readOnlineCpus, writeOnlineCpus } from "./online_cpus.ts";
import { diskElements, MIB, parseInterface, parseLimits, sourcePath } from "./parse_devices.ts";
import { shownName } from "./summary.ts";

/**
 * Whatever has the wanted value already stays as it is.
 * @param domain has everything else of the definition
 * @param def has no neutral values
 * @throws VirtxError conflict: that would remove settings of other tools
 */
export function writeSettings(domain: XmlNode, def: Vmdef, context: DomainContext): void {
  writeGuestSystem(domain, def.os, context);
  if (readDescription(domain) !== def.description) {
    domain.put(domain.child("description"), element("description", {}, def.description ?? shownName(domain)));
  }
  if (readOnlineCpus(domain) !== def.cpudef.online) {
    if (hasForeignCpuList(domain)) {
      throw refusal(def, "cpudef.online", "cannot be changed: <vcpus> lists each processor");
    }
    writeOnlineCpus(domain, def.cpudef.online);
  }
  writeMaxMemory(domain, def);
  const devices = domain.child("devices")?.children ?? [];
  for (const node of diskElements(devices)) {
    const disk = allDisks(def).find(({ path }) => path !== "" && path === sourcePath(node));
    if (disk !== undefined) writeLimits(node, disk);
  }
  for (const [at, node] of devices.filter(({ name }) => name === "interface").entries()) {
    writeLink(node, def.nets[at]);
  }
}

/** Undefined if there is none. The prototype repeats the name there, and so does virtxd. */
export function readDescription(domain: XmlElement): string | undefined {
  const text = child(domain, "description")?.text;
  return text && text !== shownName(domain) ? text : undefined;
}

function writeLimits(node: XmlNode, { iops, bandwidth }: Disk): void {
  const before = parseLimits(node);
  if (before.iops === iops && before.bandwidth === bandwidth) return;
  const tune = node.child("iotune") ?? node.append(element("iotune"));
  const write = (name: string, value: number | undefined) =>
    value === undefined
      ? tune.remove(tune.child(name))
      : tune.put(tune.child(name), element(name, {}, value));
  if (before.iops !== iops) write("total_iops_sec", iops);
  if (before.bandwidth !== bandwidth) write("total_bytes_sec", bandwidth && bandwidth * MIB);
  if (tune.children.length === 0) node.remove(tune);
}

function writeLink(node: XmlNode, net: Net | undefined): void {
  if (parseInterface(node).link === net?.link) return;
  if (net?.link === undefined) node.remove(node.child("link"));
  else node.put(node.child("link"), element("link", { state: net.link }));
}
