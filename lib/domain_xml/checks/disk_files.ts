// SPDX-License-Identifier: GPL-2.0-or-later
/** What the XML of a VM says about the file of one disk. */
import { diskRef, hasForeignExtension, inNetworkPool, isHostFile } from "../../model/storage/disk_ref.ts";
import { isWritten } from "../../model/vm.ts";
import { disksIn, targetOf } from "../devices/disks.ts";
import { ownNetworkPath } from "../network_volumes.ts";
import { parseAllDisks } from "../parse.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { attribute, child, descend, element, printXml, type XmlElement } from "../xml/element.ts";
import { fileIn, foreignBases, layerElements, rootElement } from "../devices/layers.ts";
import { sourcePath } from "../parse_devices.ts";
import { isVolume } from "../../model/storage/volume.ts";
import { IF_OVERLAY, MERGE_OVERLAY } from "../../model/storage/libvirt_snapshots.ts";
import { foreignBasesOf } from "../foreign_bases.ts";

const IN_PARTS = "is only a part of the disk, or has it in a part";

/**
 * Why virtxd must not copy or enlarge a file as the image that its name says, or undefined if it may. Other
 * tools can tell QEMU to read it in another way.
 */
export function plainImageProblem(xml: string, path: string): string | undefined {
  const disk = disksIn(xml).find((one) => sourcePath(one) === path && attribute(one, "device") !== "cdrom");
  if (disk === undefined) return "is not a disk of the VM";
  if (isEncrypted(xml, path)) return "is encrypted";
  const [overlaid] = isHostFile(path) ? [] : foreignBases(disk);
  if (overlaid !== undefined) {
    return `is an overlay that another tool has put on ${overlaid}; ${MERGE_OVERLAY}`;
  }
  const own = rootElement(disk);
  const format = attribute(child(own, "driver") ?? child(own, "format"), "type") ?? "raw";
  if (
    inNetworkPool(path) || isVolume(path)
      ? format !== "raw"
      : !isHostFile(path) && !path.endsWith(`.${format}`)
  ) {
    return `is read as ${format}, which is not what its name says${
      format === "qcow2" ? `; ${IF_OVERLAY}` : ""
    }`;
  }
  const base = isHostFile(path) || isImageFile(fileIn(child(own, "backingStore")))
    ? undefined
    : child(own, "backingStore");
  return wholeDiskProblem(disk) ?? (child(base, "source") && IN_PARTS);
}

/**
 * Why a backup must not take the place of a disk, or undefined if it may. A restore reads nothing of it, so
 * another tool's overlay may have any name and any backing files.
 */
export function replacedImageProblem(xml: string, path: string): string | undefined {
  const disk = disksIn(xml).find((one) => sourcePath(one) === path && attribute(one, "device") !== "cdrom");
  return disk && isForeignOverlay(xml, path) ? wholeDiskProblem(disk) : plainImageProblem(xml, path);
}

function wholeDiskProblem(disk: XmlElement): string | undefined {
  if (child(disk, "shareable")) return "is shared with other VMs";
  for (let at: XmlElement | undefined = disk; at; at = child(at, "backingStore")) {
    if (descend(at, "source", "slices") ?? descend(at, "source", "dataStore")) return IN_PARTS;
  }
  return undefined;
}

/**
 * Whether QEMU decrypts a disk, or one of its backing files. Any copy that QEMU makes of it is plain. libvirt
 * may only list the backing files in the XML of a running guest.
 */
export function isEncrypted(xml: string, path: string): boolean {
  for (let at = disksIn(xml).find((one) => sourcePath(one) === path); at; at = child(at, "backingStore")) {
    if (child(at, "encryption") ?? descend(at, "source", "encryption")) return true;
  }
  return false;
}

/** Whether a disk's backing file or its name shows that another tool has made it an overlay. */
function isForeignOverlay(xml: string, path: string): boolean {
  return diskRef(path).inFilePool && formatOf(xml, path) === "qcow2" && !isEncrypted(xml, path) &&
    (hasForeignExtension(path) || foreignBasesOf(xml, path).length > 0);
}

/** How libvirt reads a disk: its file and format, then those of the backing files that it lists. */
export function declaredChain(xml: string, path: string): readonly { file: string; format: string }[] {
  const chain = [];
  for (let at = disksIn(xml).find((one) => sourcePath(one) === path); at; at = child(at, "backingStore")) {
    const format = attribute(child(at, "driver") ?? child(at, "format"), "type") ?? "raw";
    if (child(at, "source")) chain.push({ file: fileIn(at), format });
  }
  return chain;
}

/** Undefined unless the disk is a volume of a libvirt pool. */
export function poolVolume(xml: string, path: string): { pool: string; volume: string } | undefined {
  const source = child(disksIn(xml).find((one) => sourcePath(one) === path), "source");
  const [pool, volume] = [attribute(source, "pool"), attribute(source, "volume")];
  return pool && volume ? { pool, volume } : undefined;
}

/** The layers of snapshots over a disk's own file, the top first. */
export function layersOver(xml: string, path: string): readonly string[] {
  if (!xml.includes(".layer-")) return [];
  const disk = disksIn(xml).find((one) => sourcePath(one) === path);
  return disk === undefined ? [] : layerElements(disk).slice(0, -1).map(fileIn);
}

/**
 * The qcow2 files of a disk that get its dirty bitmaps: the top one, and those into which the deletion of a
 * snapshot merges it.
 */
export function bitmapFiles(xml: string, path: string): readonly string[] {
  const own = declaredChain(xml, path).slice(0, layersOver(xml, path).length + 1);
  return own.filter(({ file, format }) => file !== "" && format === "qcow2").map(({ file }) => file);
}

/** A copy that QEMU makes of a guest's disk (libvirt's formatdomain, `<mirror>`). */
export interface Mirror {
  /** libvirt's name for the disk: vda. */
  readonly target: string;
  /** Whether it has all data, and gets each new write. */
  readonly isReady: boolean;
}

/** The copy into this file that is under way in a guest, if there is one. */
export function mirrorTo(live: string, path: string): Mirror | undefined {
  const disk = disksIn(live).find((one) => {
    const source = descend(one, "mirror", "source");
    return (attribute(source, "file") ?? attribute(source, "dev") ?? ownNetworkPath(source)) === path;
  });
  return disk && {
    target: targetOf(disk),
    isReady: attribute(child(disk, "mirror"), "ready") === "yes",
  };
}

/** The format of a disk's top layer, such as "qcow2". */
export function formatOf(xml: string, path: string): string | undefined {
  return attribute(child(disksIn(xml).find((one) => sourcePath(one) === path), "driver"), "type");
}

/** The file and the format of a disk in a definition, as the destination of virDomainBlockCopy. */
export function mirrorXml(xml: string, path: string): string {
  const disk = disksIn(xml).find((one) => sourcePath(one) === path);
  const driver = element("driver", { type: attribute(child(disk, "driver"), "type") });
  return printXml(
    element(
      "disk",
      { type: diskRef(path).medium },
      driver,
      child(disk, "source"),
      child(disk, "backingStore"),
    ),
  );
}

/** The paths of all disks but CDs and read-only ones. */
export function writtenDisks(xml: string): readonly string[] {
  return parseAllDisks(xml).filter(isWritten).map(({ path }) => path);
}
