// SPDX-License-Identifier: GPL-2.0-or-later
import { attribute, child, children, descend, integer, type XmlElement } from "./xml/element.ts";

/** The usual blocker, in words. */
export const INVARIANT_TSC = "the CPU feature invtsc without a fixed TSC frequency";

/**
 * The parts of a running guest for which libvirt (qemuMigrationSrcIsAllowed) or QEMU refuses to send its
 * state, to another host or to a file. libvirt only tells when it is asked to do that.
 */
export function migrationBlockers(domain: XmlElement): readonly string[] {
  const devices = child(domain, "devices");
  return [
    ...cpuBlockers(domain),
    ...child(domain, "launchSecurity") ? ["encrypted memory (launchSecurity)"] : [],
    ...children(devices, "shmem").filter((memory) => attribute(memory, "role") !== "master")
      .map((memory) => `the shared memory "${attribute(memory, "name")}"`),
    ...children(devices, "disk").filter((disk) => child(disk, "transient"))
      .map((disk) => `the transient disk ${attribute(child(disk, "target"), "dev")}`),
  ];
}

/** Whether a guest has {@link INVARIANT_TSC} if its host has, although its XML does not list the feature. */
export function inheritsInvariantTsc(domain: XmlElement): boolean {
  return attribute(child(domain, "cpu"), "migratable") === "off" && tscPolicy(domain) === "" &&
    !hasFixedTsc(domain);
}

function cpuBlockers(domain: XmlElement): readonly string[] {
  const hyperv = descend(domain, "features", "hyperv");
  return [
    ...["require", "force"].includes(tscPolicy(domain)) && !hasFixedTsc(domain) ? [INVARIANT_TSC] : [],
    ...attribute(hyperv, "mode") === "passthrough" ? ["Hyper-V enlightenments in passthrough mode"] : [],
  ];
}

function tscPolicy(domain: XmlElement): string {
  const feature = children(child(domain, "cpu"), "feature").find((one) =>
    attribute(one, "name") === "invtsc"
  );
  return attribute(feature, "policy") ?? "";
}

function hasFixedTsc(domain: XmlElement): boolean {
  return children(child(domain, "clock"), "timer").some((timer) =>
    attribute(timer, "name") === "tsc" && Boolean(integer(attribute(timer, "frequency")))
  );
}
