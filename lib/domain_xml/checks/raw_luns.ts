// SPDX-License-Identifier: GPL-2.0-or-later
import { needsLease } from "../../model/storage/disk_ref.ts";
import { disksIn, targetOf } from "../devices/disks.ts";
import { attribute, child } from "../xml/element.ts";
import { mayHaveIscsi } from "../devices/iscsi.ts";
import { mayHaveNetworkVolumes } from "../network_volumes.ts";
import { sourcePath } from "../parse_devices.ts";

/**
 * The disks that show a guest all blocks of a LUN, so that they can grow with it.
 * @returns their paths, by their names in libvirt: "vda"
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function rawLuns(xml: string): ReadonlyMap<string, string> {
  const disks = disksIn(xml).filter((disk) => {
    const source = child(disk, "source");
    // A guest asks a LUN that is passed through for its size. The others have a header or an offset.
    return attribute(disk, "device") === "disk" && attribute(child(disk, "driver"), "type") === "raw" &&
      !(child(source, "slices") ?? child(source, "encryption") ?? child(disk, "encryption")) &&
      needsLease(sourcePath(disk));
  });
  return new Map(disks.map((disk) => [targetOf(disk), sourcePath(disk)]));
}

/** Whether libvirt's XML may have a disk for which {@link needsLease} holds. It does not parse the XML. */
export function mayNeedLease(xml: string): boolean {
  return xml.includes("dev='/dev/") || mayHaveIscsi(xml) || mayHaveNetworkVolumes(xml);
}
