// SPDX-License-Identifier: GPL-2.0-or-later
/** Emulated domains, and their conversion to KVM. */
import { effectiveCpuModel, FALLBACK_CPU_MODE } from "./build_cpu.ts";
import type { DomainContext } from "./context.ts";
import { parseDomainXml } from "./parse.ts";
import { XmlDocument } from "./xml/document.ts";
import { attribute, element } from "./xml/element.ts";

/** Whether QEMU emulates the domain's CPU. It does not parse, since it is asked of all VMs. */
export function isEmulated(xml: string | undefined): boolean {
  return /^\s*<domain [^>]*\btype=['"]qemu['"]/.test(xml ?? "");
}

/** Whether the domain is emulated, although this host could run it with KVM. */
export function canUseKvm(xml: string | undefined, { domainType, arch }: DomainContext): boolean {
  return domainType === "kvm" && isEmulated(xml) &&
    /\n {2}<os\b[^>]*>\s*<type [^>]*\barch=['"](\w+)/.exec(xml ?? "")?.[1] === arch;
}

/** The definition for KVM. Its devices stay, so the guest finds the same machine. */
export function withKvm(xml: string, context: DomainContext): string {
  const document = XmlDocument.parse(xml, "domain");
  const domain = document.root;
  domain.set("type", "kvm");
  const features = domain.child("features");
  features?.remove(features.child("tcg"));
  const cpu = domain.child("cpu");
  if (attribute(cpu, "mode") === FALLBACK_CPU_MODE) {
    // It may stand in for a mode that needs KVM.
    const mode = effectiveCpuModel(parseDomainXml(xml).def.cpudef.model, context);
    cpu?.set("mode", mode);
    if (mode === "host-model") cpu?.set("migratable", undefined);
  }
  if (context.arch !== "x86_64") return document.print();
  const apic = features?.child("apic");
  apic?.set("eoi", attribute(apic, "eoi") ?? "on");
  const clock = domain.child("clock");
  if (!clock?.children.some((timer) => attribute(timer, "name") === "kvmclock")) {
    clock?.append(element("timer", { name: "kvmclock", present: "yes" }));
  }
  return document.print();
}
