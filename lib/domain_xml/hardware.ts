// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads and writes the fields of model/vm_fields.ts. What has the wanted value stays as it is. */
import type { Hardware } from "../model/vm_fields.ts";
import { GIANT_PAGE_MIB, VIDEO_MODELS, type VideoModel } from "../model/hardware.ts";
import type { Vmdef } from "../model/vm.ts";
import { given } from "../std/given.ts";
import { removeOpenGl } from "./devices/opengl.ts";
import { readBootOrder } from "./boot_order.ts";
import { readCloudInitSecret, writeCloudInitSecret } from "./cloud_init.ts";
import { readCpuTuning, writeCpuTuning } from "./cpu_tuning.ts";
import { readDeletionProtection, writeDeletionProtection } from "./deletion_protection.ts";
import type { XmlNode } from "./xml/document.ts";
import { refusal } from "./editing.ts";
import { attribute, child, children, descend, element, type XmlElement } from "./xml/element.ts";
import { readFsFreeze, writeFsFreeze } from "./fs_freeze.ts";
import { readChosenMachine } from "./machine.ts";
import { readMappings, writeMappings } from "./mappings.ts";
import { memoryMiB } from "./memory_size.ts";
import { readSmbios, writeSmbios } from "./smbios.ts";
import { readUserData, writeUserData } from "./user_data.ts";

/** Without neutral values. */
export function readHardware(domain: XmlElement): Hardware {
  const devices = child(domain, "devices"), ports = children(devices, "serial").length;
  return {
    ...readCpuTuning(domain),
    ...given({
      hugepage_size: hasGiantPages(domain) ? GIANT_PAGE_MIB : undefined,
      machine: readChosenMachine(domain),
      boot_order: readBootOrder(devices),
      video: readVideo(devices),
      serial_ports: ports > 1 ? ports : undefined,
      smbios: readSmbios(domain),
      mappings: readMappings(domain),
      cloud_init_secret: readCloudInitSecret(domain),
      user_data: readUserData(domain)?.id,
      deletion_protection: readDeletionProtection(domain),
      fs_freeze: readFsFreeze(domain),
    }),
  };
}

/**
 * @param def has no neutral values
 * @throws VirtxError conflict: that would remove settings of other tools
 */
export function writeHardware(domain: XmlNode, devices: XmlNode, def: Vmdef): void {
  const before = readHardware(domain);
  writeCpuTuning(domain, def);
  if (before.hugepage_size !== def.hugepage_size) writePages(domain, def);
  if (before.video !== def.video) writeVideo(devices, def.video ?? "virtio");
  if (before.serial_ports !== def.serial_ports) writeSerialPorts(devices, def);
  writeSmbios(domain, def.smbios);
  writeMappings(domain, devices, def.mappings);
  if (before.cloud_init_secret !== def.cloud_init_secret) writeCloudInitSecret(domain, def.cloud_init_secret);
  // Only planUserData can add it, since `def` has just the placeholder.
  if (before.user_data && !def.user_data) writeUserData(domain, undefined);
  writeDeletionProtection(domain, def.deletion_protection ?? false);
  writeFsFreeze(domain, def.fs_freeze ?? true);
}

function hasGiantPages(domain: XmlElement): boolean {
  return children(descend(domain, "memoryBacking", "hugepages"), "page").some((page) =>
    memoryMiB(element("memory", { unit: attribute(page, "unit") }, attribute(page, "size"))) ===
    GIANT_PAGE_MIB
  );
}

function writePages(domain: XmlNode, { hugepage_size: size }: Vmdef): void {
  const backing = domain.child("memoryBacking");
  const page = size ? element("page", { size, unit: "MiB" }) : undefined;
  backing?.put(backing.child("hugepages"), element("hugepages", {}, page));
}

/** Undefined also for a model that only other tools offer. */
function readVideo(devices: XmlElement | undefined): VideoModel | undefined {
  const type = attribute(descend(devices, "video", "model"), "type");
  return VIDEO_MODELS.find((model) => model !== "virtio" && model === type);
}

/**
 * The memory, the driver and the acceleration of a card only fit its old model. It keeps its place on the
 * bus.
 */
function writeVideo(devices: XmlNode, type: VideoModel): void {
  const old = devices.child("video");
  const parts = type === "none"
    ? [element("model", { type })]
    : [element("model", { type, heads: 1, primary: "yes" }), child(old, "address")];
  devices.put(old, element("video", {}, ...parts));
  removeOpenGl(devices);
}

function writeSerialPorts(devices: XmlNode, def: Vmdef): void {
  const wanted = def.serial_ports ?? 1;
  const ports = () => devices.children.filter(({ name }) => name === "serial");
  for (const port of ports().slice(wanted)) {
    if (attribute(port, "type") !== "pty") {
      throw refusal(def, "serial_ports", "cannot be lowered: another tool has connected a port (virsh edit)");
    }
    devices.remove(port);
  }
  // libvirt gives each the next free number.
  while (ports().length < wanted) devices.insertAfter(ports().at(-1), element("serial", { type: "pty" }));
}
