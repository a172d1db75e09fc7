// SPDX-License-Identifier: GPL-2.0-or-later
/** What a guest's operating system needs of its machine. */
import { GUEST_SYSTEMS, type GuestSystem } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import type { XmlNode } from "./document.ts";
import { attribute, child, element, namespaceOf, type XmlElement } from "./element.ts";
import { tabletElement } from "./standard_devices.ts";

/** Namespace of `data-os`, which only virtxd uses. */
const NAMESPACE = "virtxd-os";

/**
 * The interfaces of Hyper-V that Windows uses instead of emulated hardware (QEMU's "Hyper-V Enlightenments").
 * None of these depends on the host's processor or prevents a migration.
 */
const ENLIGHTENMENTS = ["relaxed", "vapic", "spinlocks", "vpindex", "runtime", "synic", "stimer"];
const SPINLOCK_RETRIES = 0x1fff;

/** Undefined if none was chosen, or one of a later version. */
export function readGuestSystem(domain: XmlElement): GuestSystem | undefined {
  const metadata = child(domain, "metadata");
  const entry = metadata?.children.find((entry) => isOwn(entry, domain, metadata));
  return GUEST_SYSTEMS.find((known) => known === attribute(entry, "name"));
}

/** Changes nothing if the domain has this system already. */
export function writeGuestSystem(domain: XmlNode, os: GuestSystem | undefined, context: DomainContext): void {
  const before = readGuestSystem(domain);
  if (before === os) return;
  const metadata = domain.child("metadata") ?? domain.append(element("metadata"));
  metadata.remove(metadata.children.find((entry) => isOwn(entry, domain, metadata)));
  if (os !== undefined) metadata.append(element("data-os", { xmlns: NAMESPACE, name: os }));
  if (os === "windows" || before === "windows") suitWindows(domain, os === "windows", context);
}

function suitWindows(domain: XmlNode, isWindows: boolean, { domainType, arch }: DomainContext): void {
  const clock = domain.child("clock") ?? domain.append(element("clock"));
  clock.set("offset", isWindows ? "localtime" : "utc");
  const devices = domain.child("devices");
  const tablet = devices?.children.find((device) =>
    device.name === "input" && attribute(device, "type") === "tablet"
  );
  if (tablet) devices?.put(tablet, tabletElement(isWindows ? "usb" : "virtio"));

  const features = domain.child("features") ?? domain.append(element("features"));
  const timer = clock.children.find((timer) => attribute(timer, "name") === "hypervclock");
  if (!isWindows) {
    features.remove(features.child("hyperv"));
    clock.remove(timer);
  } else if (domainType === "kvm" && arch === "x86_64" && !features.child("hyperv")) {
    const enabled = ENLIGHTENMENTS.map((name) =>
      element(name, { state: "on", retries: name === "spinlocks" ? SPINLOCK_RETRIES : undefined })
    );
    features.append(element("hyperv", {}, enabled));
    clock.put(timer, element("timer", { name: "hypervclock", present: "yes" }));
  }
}

function isOwn(entry: XmlElement, domain: XmlElement, metadata: XmlElement): boolean {
  return namespaceOf(entry, [domain, metadata]).uri === NAMESPACE;
}
