// SPDX-License-Identifier: GPL-2.0-or-later
/** The machine type of a domain, and what it needs for many vCPUs. */
import { chipsetOf, resolveMachine, XAPIC_VCPUS_MAX } from "../model/cluster/machine_type.ts";
import { vcpus, type Vmdef } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import { refusal } from "./editing.ts";
import { attribute, descend, element, type XmlElement } from "./xml/element.ts";
import { metadataEntry, putMetadata } from "./metadata.ts";

/** Namespace of `data-machine`. Every domain has a type, so only this tells that a user chose it. */
const NAMESPACE = "virtxd-machine";

/** Empty with libvirt's test driver. */
export function machineOf(domain: XmlElement): string {
  return attribute(descend(domain, "os", "type"), "machine") ?? "";
}

/** The setting `machine`. If other tools have changed the type since, it is theirs. */
export function readChosenMachine(domain: XmlElement): string | undefined {
  const chosen = attribute(metadataEntry(domain, NAMESPACE), "name"), actual = machineOf(domain);
  return chosen === undefined || actual === "" || chosen === chipsetOf(actual) ? chosen : actual;
}

/**
 * Removing the setting keeps the type, so that a guest never gets other hardware by omission.
 * @throws VirtxError conflict: another chipset
 */
export function writeMachine(domain: XmlNode, def: Vmdef, context: DomainContext): void {
  const { machine } = def, actual = machineOf(domain);
  if (readChosenMachine(domain) === machine) return;
  putMetadata(
    domain,
    NAMESPACE,
    machine ? element("data-machine", { xmlns: NAMESPACE, name: machine }) : undefined,
  );
  if (!machine || actual === "") return;
  if (chipsetOf(machine) !== chipsetOf(actual)) {
    throw refusal(
      def,
      "machine",
      `is ${actual}, and only its version can change: another chipset needs other firmware, or a new VM`,
    );
  }
  domain.child("os")?.child("type")?.set("machine", resolveMachine(machine, context.clusterMachines));
}

/** The definition with another version of its machine type. */
export function withMachine(xml: string, machine: string): string {
  const document = XmlDocument.parse(xml, "domain");
  document.root.child("os")?.child("type")?.set("machine", machine);
  return document.print();
}

/** Adds the IOMMU that more than 255 vCPUs need (libvirt's formatdomain, "IOMMU devices"). */
export function writeInterruptRemapping(domain: XmlNode, devices: XmlNode, { cpudef }: Vmdef): void {
  if (vcpus(cpudef) <= XAPIC_VCPUS_MAX || chipsetOf(machineOf(domain)) !== "q35") return;
  if (devices.child("iommu") || attribute(domain, "type") !== "kvm") return;
  const features = domain.child("features") ?? domain.append(element("features"));
  features.put(features.child("ioapic"), element("ioapic", { driver: "qemu" }));
  // VFIO needs the caching mode.
  const driver = element("driver", { intremap: "on", eim: "on", caching_mode: "on" });
  devices.append(element("iommu", { model: "intel" }, driver));
}

/** {@link machineOf} without parsing. It relies on libvirt's indentation, so that metadata does not match. */
export function machineInXml(xml: string | undefined): string | undefined {
  return /\n {2}<os\b[^>]*>\s*<type [^>]*\bmachine=['"]([\w.-]+)/.exec(xml ?? "")?.[1];
}
