// SPDX-License-Identifier: GPL-2.0-or-later
/** The versions of libvirt and QEMU that added a feature. Bugs are in engine_defects.ts. */
import { versionNumber } from "./version_number.ts";

const FIRST_VERSIONS = {
  /** `freePageReporting` on the balloon. */
  libvirt_free_page_reporting: "6.9",
  /** `<maxphysaddr>`, the guest's physical address width. */
  libvirt_address_width: "8.7",
  /** q35's built-in watchdog, as `<watchdog model="itco">`. */
  libvirt_itco_watchdog: "9.1",
  /** A request for a firmware beside the `<loader>` that was chosen for it. */
  libvirt_firmware_with_loader: "9.2",
  /** The `limit` of `<maxphysaddr>`. */
  libvirt_address_width_limit: "9.3",
  /** VLAN tags on a Linux bridge. */
  libvirt_bridge_vlans: "11.0",
  /** A domain is formatted under its job, so the caller waits for 30 s and gets nothing if QEMU hangs. */
  libvirt_xml_under_job: "11.0",
  /** The CPU flags ht and cmp_legacy follow from a guest's topology, and are reported like other flags. */
  qemu_topology_flags: "10.0",
  /** A mirror copies only the allocated parts of a disk if its target reads as zeros. */
  qemu_sparse_mirror: "10.1",
} as const;

/** @param version of the engine that the feature's name begins with, as libvirt encodes it */
export function hasFeature(feature: keyof typeof FIRST_VERSIONS, version: number): boolean {
  return version >= versionNumber(FIRST_VERSIONS[feature]);
}
