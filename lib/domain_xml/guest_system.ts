// SPDX-License-Identifier: GPL-2.0-or-later
/** What a guest's operating system needs of its machine. */
import { GUEST_SYSTEMS, type GuestSystem } from "../model/vm.ts";
import type { DomainContext } from "./context.ts";
import type { XmlNode } from "./document.ts";
import { attribute, element, type XmlElement } from "./element.ts";
import { metadataEntry, putMetadata } from "./metadata.ts";
import { tabletElement } from "./standard_devices.ts";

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

/** Undefined if none was chosen, or one of a later version. */
export function readGuestSystem(domain: XmlElement): GuestSystem | undefined {
  const name = attribute(metadataEntry(domain, NAMESPACE), "name");
  return GUEST_SYSTEMS.find((known) => known === name);
}

/** Changes nothing if the domain has this system already. */
export function writeGuestSystem(domain: XmlNode, os: GuestSystem | undefined, context: DomainContext): void {
  const before = readGuestSystem(domain);
  if (before === os) return;
  putMetadata(domain, NAMESPACE, os && element("data-os", { xmlns: NAMESPACE, name: os }));
  if (os === "windows" || before === "windows") suitWindows(domain, os === "windows", context);
}

function suitWindows(
  domain: XmlNode,
  isWindows: boolean,
  { domainType, arch, capabilities }: DomainContext,
): void {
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
    const offered = capabilities?.enlightenments;
    const names = offered
      ? [...ENLIGHTENMENTS, ...NEWER_ENLIGHTENMENTS].filter((name) => offered.has(name))
      : ENLIGHTENMENTS;
    // libvirt lists spinlocks even if the kernel has no Hyper-V support.
    if (!names.includes("relaxed")) return;
    const enabled = names.map((name) =>
      element(
        name,
        { state: "on", retries: name === "spinlocks" ? SPINLOCK_RETRIES : undefined },
        // Each kernel that can list its enlightenments (5.11) has direct timers (5.0).
        name === "stimer" && offered ? element("direct", { state: "on" }) : undefined,
      )
    );
    features.append(element("hyperv", {}, enabled));
    clock.put(timer, element("timer", { name: "hypervclock", present: "yes" }));
  }
}
