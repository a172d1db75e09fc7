// SPDX-License-Identifier: GPL-2.0-or-later
import {
  attribute,
  child,
  children,
  element,
  printXml,
  trimmedText,
  type XmlElement,
} from "../xml/element.ts";

/** A named CPU model, with the features that are added to it and removed from it. */
export interface CpuModel {
  readonly model: string;
  readonly vendor?: string | undefined;
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

/** Reads a `<cpu>`, or the host-model `<mode>` of domain capabilities. */
export function readCpuModel(cpu: XmlElement | undefined): CpuModel {
  const features = (...policies: readonly string[]): string[] =>
    children(cpu, "feature").filter((feature) => policies.includes(attribute(feature, "policy") ?? "require"))
      .map((feature) => attribute(feature, "name") ?? "");
  return {
    model: trimmedText(child(cpu, "model")),
    vendor: trimmedText(child(cpu, "vendor")) || undefined,
    added: features("require"),
    removed: features("disable", "forbid", "optional"),
  };
}

/** The `<cpu>` for virConnectCompareHypervisorCPU. A feature in both lists is removed. */
export function cpuModelXml({ model, vendor, added, removed }: CpuModel): string {
  return printXml(element(
    "cpu",
    { mode: "custom", match: "exact" },
    element("model", {}, model),
    vendor === undefined ? undefined : element("vendor", {}, vendor),
    [...new Set([...added, ...removed])].map((name) =>
      element("feature", { policy: removed.includes(name) ? "disable" : "require", name })
    ),
  ));
}

/** Features that libvirt counts among some models, but that QEMU leaves out of them under KVM. */
export const UNPROMISED_FEATURES: readonly string[] = ["svm", "monitor", "acpi"];
