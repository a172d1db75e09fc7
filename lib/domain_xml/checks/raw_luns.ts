// SPDX-License-Identifier: GPL-2.0-or-later
import { needsLease } from "../../model/storage/disk_ref.ts";
import { attribute, child, children } from "../xml/element.ts";
import { mayHaveIscsi } from "../devices/iscsi.ts";
import { mayHaveNetworkVolumes } from "../network_volumes.ts";
import { sourcePath } from "../parse_devices.ts";
import { readXml } from "../xml/read.ts";

/**
 * The disks that show a guest all blocks of a LUN, so that they can grow with it.
 * @returns their paths, by their names in libvirt: "vda"
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function rawLuns(xml: string): ReadonlyMap<string, string> {
  const disks = children(child(readXml(xml, "domain", "kept"), "devices"), "disk").filter((disk) => {
    const source = child(disk, "source");
    // A guest asks a LUN that is passed through for its size. The others have a header or an offset.
    return attribute(disk, "device") === "disk" && attribute(child(disk, "driver"), "type") === "raw" &&
      !(child(source, "slices") ?? child(source, "encryption") ?? child(disk, "encryption")) &&
      needsLease(sourcePath(disk));
  });
  return new Map(disks.map((disk) => [attribute(child(disk, "target"), "dev") ?? "", sourcePath(disk)]));
}

/** Whether libvirt's XML may have a disk for which {@link needsLease} holds. It does not parse the XML. */
export function mayNeedLease(xml: string): boolean {
  return xml.includes("dev='/dev/") || mayHaveIscsi(xml) || mayHaveNetworkVolumes(xml);
}
