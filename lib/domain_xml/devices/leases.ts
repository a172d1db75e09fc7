// SPDX-License-Identifier: GPL-2.0-or-later
import { leasePath, LOCKSPACE } from "../../model/lease.ts";
import { isLeaseKey, lostLeases, vmLeaseKey, volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, child, children, element, trimmedText, type XmlElement } from "../xml/element.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { type Parts, readParts } from "../xml/read_parts.ts";

const PARTS: Parts = new Map<string, Parts>([
  ["uuid", "all"],
  ["devices", new Map<string, Parts>([["lease", "all"]])],
]);

/** The leases that a definition asks libvirt to take. */
export interface DomainLeases {
  /** The keys of those in the cluster's lockspace. */
  readonly keys: readonly string[];
  /** How many others it has, of other tools. */
  readonly foreign: number;
  /** Whether it has the lease of the VM itself. */
  readonly isGuarded: boolean;
}

const NONE: DomainLeases = { keys: [], foreign: 0, isGuarded: false };

/** The leases of a definition. None if it cannot be read. */
export function leasesIn(xml: string | undefined): DomainLeases {
  const domain = xml?.includes("<lease>") ? ifReadable(() => readParts(xml, "domain", PARTS)) : undefined;
  if (domain === undefined) return NONE;
  const leases = children(child(domain, "devices"), "lease");
  const keys = leases.flatMap((lease) => keyOfLease(lease) ?? []);
  const isGuarded = keys.includes(vmLeaseKey(trimmedText(child(domain, "uuid"))));
  return { keys, foreign: leases.length - keys.length, isGuarded };
}

/**
 * Whether a definition is guarded by leases: it has the lease of its VM. virtxd starts and migrates such a VM
 * only where libvirt takes that lease. Other libvirts ignore the element, so it proves nothing about a guest
 * that other tools have started.
 */
export function isGuarded(xml: string | undefined): boolean {
  return leasesIn(xml).isGuarded;
}

/** Gives a definition exactly these leases of the cluster's lockspace, in this order. Foreign ones stay. */
export function withLeases(xml: string, keys: readonly string[]): string {
  const document = XmlDocument.parse(xml, "domain");
  const devices = document.root.child("devices") ?? document.root.append(element("devices"));
  removeLeases(devices, () => true);
  for (const key of keys) {
    const target = element("target", { path: leasePath(key) });
    devices.append(
      element("lease", {}, element("lockspace", {}, LOCKSPACE), element("key", {}, key), target),
    );
  }
  return document.print();
}

/**
 * Removes the `<lease>` elements of managed disks and volumes that only the first definition has. They end
 * with the change, and libvirt does not start a VM whose lease is missing.
 */
export function dropLeases(devices: XmlNode, from: Vmdef, to?: Vmdef): void {
  const gone = lostLeases(from, to);
  const ofVolumes = (def?: Vmdef) => new Set(def && volumeLeaseKeys(allDisks(def).map(({ path }) => path)));
  const detached = ofVolumes(from).difference(ofVolumes(to));
  removeLeases(devices, (key) => gone.has(key) || detached.has(key));
}

/** The definition of a deleted VM without the leases that have ended with it. */
export function withoutLeases(xml: string): string {
  return xml.includes("<lease>") ? withLeases(xml, []) : xml;
}

function removeLeases(devices: XmlNode, isGone: (key: string) => boolean): void {
  for (const node of devices.children) {
    const key = node.name === "lease" ? keyOfLease(node) : undefined;
    if (key !== undefined && isGone(key)) devices.remove(node);
  }
}

/** Undefined unless the element names a lease of the cluster at its usual place. */
export function keyOfLease(lease: XmlElement): string | undefined {
  const [key, target] = [trimmedText(child(lease, "key")), child(lease, "target")];
  const isOurs = trimmedText(child(lease, "lockspace")) === LOCKSPACE && isLeaseKey(key) &&
    attribute(target, "path") === leasePath(key) && Number(attribute(target, "offset") ?? 0) === 0;
  return isOurs ? key : undefined;
}
