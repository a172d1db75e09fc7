// SPDX-License-Identifier: GPL-2.0-or-later
/** What a guest's operating system needs of its machine. */
import { GUEST_SYSTEMS, type GuestSystem } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import type { XmlNode } from "./xml/document.ts";
import { attribute, children, element, type XmlElement } from "./xml/element.ts";
import { metadataEntry, putMetadata } from "./metadata.ts";
import { tabletElement } from "./devices/standard_devices.ts";
import { isWindows, profileOf } from "../model/definition/os_profile.ts";

/** Namespace of `data-os`, which only virtxd uses. */
const NAMESPACE = "virtxd-os";

/**
 * The interfaces of Hyper-V that Windows uses instead of emulated hardware (QEMU's "Hyper-V Enlightenments").
 * None of these depends on the host's processor or prevents a migration.
 */
const ENLIGHTENMENTS = ["relaxed", "vapic", "spinlocks", "vpindex", "runtime", "synic", "stimer"];
/** These need a newer kernel, so they are only used if libvirt lists them. */
const NEWER_ENLIGHTENMENTS = ["frequencies", "tlbflush", "ipi"];
const SPINLOCK_RETRIES = 0x1fff;
/** Windows counts RTC ticks, so it must get missed ones. Each read of the emulated HPET leaves the guest. */
const TIMERS = [
  { name: "rtc", tickpolicy: "catchup" },
  { name: "pit", tickpolicy: "delay" },
  { name: "hpet", present: "no" },
];
const HYPERV_TIMER = { name: "hypervclock", present: "yes" };

/** Undefined if none was chosen, or one of a later version. */
export function readGuestSystem(domain: XmlElement): GuestSystem | undefined {
  const entry = metadataEntry(domain, NAMESPACE);
  const named = (key: string): GuestSystem | undefined =>
    GUEST_SYSTEMS.find((known) => known === attribute(entry, key));
  return named("profile") ?? named("name");
}

/** Changes nothing if the domain has this system already. */
export function writeGuestSystem(domain: XmlNode, os: GuestSystem | undefined, context: DomainContext): void {
  const before = readGuestSystem(domain);
  if (before === os) return;
  // Tools that know no profiles still see Windows.
  const names = { name: isWindows(os) ? "windows" : os, profile: profileOf(os) && os };
  putMetadata(domain, NAMESPACE, os && element("data-os", { xmlns: NAMESPACE, ...names }));
  if (isWindows(os) !== isWindows(before)) suitWindows(domain, isWindows(os), context);
}

function suitWindows(domain: XmlNode, isWindows: boolean, context: DomainContext): void {
  const clock = domain.child("clock") ?? domain.append(element("clock"));
  clock.set("offset", isWindows ? "localtime" : "utc");
  const devices = domain.child("devices");
  const tablet = devices?.children.find((device) =>
    device.name === "input" && attribute(device, "type") === "tablet"
  );
  // An older arm64 VM, or one of other tools, may have no USB.
  const hasUsb = context.arch !== "aarch64" ||
    children(devices, "controller").some((one) => attribute(one, "model")?.includes("hci"));
  if (tablet) devices?.put(tablet, tabletElement(isWindows && hasUsb ? "usb" : "virtio"));
  if (!isWindows) writeEnlightenments(domain, false, context);
}

/** Adds the enlightenments and timers for Windows that a domain does not mention, or removes them all. */
export function writeEnlightenments(
  domain: XmlNode,
  isOn: boolean,
  { domainType, arch, capabilities }: DomainContext,
): void {
  const part = (of: XmlNode, name: string): XmlNode => of.child(name) ?? of.append(element(name));
  const [clock, features] = [part(domain, "clock"), part(domain, "features")];
  const timer = (name: string) => clock.children.find((one) => attribute(one, "name") === name);
  if (!isOn) {
    features.remove(features.child("hyperv"));
    for (const { name } of [...TIMERS, HYPERV_TIMER]) clock.remove(timer(name));
  }
  if (!isOn || arch !== "x86_64") return;
  for (const one of TIMERS) if (!timer(one.name)) clock.append(element("timer", one));
  const offered = capabilities?.enlightenments, old = features.child("hyperv");
  const names = offered
    ? [...ENLIGHTENMENTS, ...NEWER_ENLIGHTENMENTS].filter((name) => offered.has(name))
    : ENLIGHTENMENTS;
  // They depend on each other, so none is added if somebody has switched one off.
  const isCustomised = (attribute(old, "mode") ?? "custom") !== "custom" ||
    old?.children.some((one) => attribute(one, "state") === "off") ||
    attribute(timer(HYPERV_TIMER.name), "present") === "no";
  // libvirt lists spinlocks even if the kernel has no Hyper-V support.
  if (domainType !== "kvm" || !names.includes("relaxed") || isCustomised) return;
  for (const name of names.filter((name) => !old?.child(name))) {
    part(features, "hyperv").append(element(
      name,
      { state: "on", retries: name === "spinlocks" ? SPINLOCK_RETRIES : undefined },
      // Each kernel that can list its enlightenments (5.11) has direct timers (5.0).
      name === "stimer" && offered ? element("direct", { state: "on" }) : undefined,
    ));
  }
  if (!timer(HYPERV_TIMER.name)) clock.append(element("timer", HYPERV_TIMER));
}
