// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument } from "../../domain_xml/xml/document.ts";
import { element } from "../../domain_xml/xml/element.ts";
import { fileIn } from "../../domain_xml/devices/layers.ts";
import { STANDARD_DEVICES } from "../../domain_xml/devices/standard_devices.ts";
import { variablesFile, withVariablesFile } from "../../domain_xml/copies/variables.ts";
import { borrowedChain } from "../../domain_xml/copies/streams.ts";

/** Devices that reach nothing outside the guest. */
const SELF_CONTAINED = ["emulator", "controller", "video", "input", "memballoon", "memory", "iommu", "tpm"];
/** These would claim resources of the host, or decide what a crash does. */
const DROPPED = ["metadata", "cputune", "numatune", "memoryBacking", "resource", "on_crash", "on_poweroff"];

/**
 * Turns a restored definition into a guest that has no network, leases, media or host devices.
 * @param chains by the path of each disk to keep: a throw-away overlay, then the files of the backup
 * @param variables a throw-away file for UEFI variables
 */
export function drillXml(
  xml: string,
  chains: ReadonlyMap<string, readonly string[]>,
  variables: string,
): string {
  const document = XmlDocument.parse(variablesFile(xml) ? withVariablesFile(xml, variables) : xml, "domain");
  const { root } = document, devices = root.child("devices");
  for (const node of root.children) {
    if (DROPPED.includes(node.name) || node.name === "devices" && node !== devices) root.remove(node);
  }
  root.child("vcpu")?.set("cpuset", undefined);
  for (const device of devices?.children ?? []) {
    if (device.name === "tpm") device.child("backend")?.set("persistent_state", undefined);
    if (SELF_CONTAINED.includes(device.name)) continue;
    const [overlay, ...bases] = device.name === "disk" && chains.get(fileIn(device)) || [];
    if (overlay === undefined) {
      devices?.remove(device);
      continue;
    }
    device.put(device.child("driver"), element("driver", { name: "qemu", type: "qcow2", cache: "unsafe" }));
    device.put(device.child("source"), element("source", { file: overlay }));
    device.append(borrowedChain(bases.map((path) => ({ path, format: "qcow2" }))));
  }
  devices?.append(element("serial", { type: "null" })); // some images do not boot without one
  devices?.append(
    element("rng", { model: "virtio" }, element("backend", { model: "random" }, "/dev/urandom")),
  );
  devices?.append(STANDARD_DEVICES.agent_channel.element);
  return document.print();
}
