// SPDX-License-Identifier: GPL-2.0-or-later
import { normalize } from "node:path/posix";
import { isImageFile } from "../model/storage/image.ts";
import { isIscsi } from "../model/storage/iscsi.ts";
import { XmlDocument } from "./xml/document.ts";
import { attribute, child, children, descend, element, trimmedText, type XmlElement } from "./xml/element.ts";
import { iscsiPathOf, isOwnIscsiDisk, textOfDisk } from "./devices/iscsi.ts";
import { rootElement } from "./devices/layers.ts";
import { networkPathOf, ownNetworkPath } from "./network_volumes.ts";
import { type Parts, readParts } from "./xml/read_parts.ts";
import { isSeed } from "./seed.ts";
import { shownName } from "./summary.ts";
import { isBackupFile } from "../model/disk_stream.ts";

const PARTS: Parts = new Map<string, Parts>([
  ["name", "all"],
  ["title", "all"],
  ["devices", new Map<string, Parts>([["disk", "all"], ["memory", "all"]])],
]);

/**
 * Which disks of a VM count. "own": those that it needs for itself, so that no other VM may have them.
 * "write": also those that it shares with VMs that declare the same. "any": also those that it only reads,
 * since it would lose these, too, if they were deleted.
 */
export type DiskUse = "own" | "write" | "any";

/** The volume of a libvirt storage pool, which a disk may use instead of a path. */
export interface PoolVolume {
  readonly pool: string;
  readonly volume: string;
}

/** How a VM uses a disk. */
export interface DiskUsage {
  /** The most exclusive use that applies. It implies the weaker ones, see {@link COUNTS_AS}. */
  readonly use: DiskUse;
  /** Whether it is read as raw, and so has no backing file, whatever its guest writes to it. */
  readonly isRaw?: boolean;
}

/** A disk in a definition, or an image that belongs to one: its backing file, or the target of a copy. */
export interface UsedDisk extends DiskUsage {
  readonly source: string | PoolVolume;
  /** Whether it is an iSCSI disk of another tool. virtxd may never have asked which LUN that is. */
  readonly isForeign?: true;
}

/** The uses that each use includes: a VM that needs a disk for itself also writes to it, and so on. */
export const COUNTS_AS: Readonly<Record<DiskUse, readonly DiskUse[]>> = {
  own: ["own", "write", "any"],
  write: ["write", "any"],
  any: ["any"],
};

/** A path that contains "//", "/./" or "/../". libvirt keeps such paths as they are. */
const UNPLAIN_PATH = /=['"]\/[^'"]*\/\.{0,2}\//;

/**
 * Whether a definition may contain a disk with that path, however it is written. This is a cheap check before
 * parsing.
 */
export function mayName(xml: string, path: string): boolean {
  return xml.includes(textOfDisk(path)) || UNPLAIN_PATH.test(xml);
}

/**
 * The normalised paths of the disks to which only this VM may write: files and LUNs that are neither
 * `<shareable/>` nor `<readonly/>`. CD-ROMs and floppies do not count. LUNs do: persistent reservations only
 * protect them from guests that use reservations. So does the target of a copy in progress, which live XML
 * shows, because the guest may go on with it.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function writableDisks(xml: string): readonly string[] {
  const own = disksIn(readParts(xml, "domain", PARTS)).filter((disk) => useOf(disk) === "own");
  const sources = own.flatMap((disk) => [
    child(rootElement(disk), "source"), // the layers of its snapshots belong to whoever has that
    ...children(disk, "mirror").map((mirror) => child(rootElement(mirror), "source")),
  ]);
  const paths = sources.flatMap((source) => {
    const path = attribute(source, "file") ?? attribute(source, "dev");
    return path === undefined ? iscsiPathOf(source) ?? ownNetworkPath(source) ?? [] : normalize(path);
  });
  return [...new Set(paths)];
}

/**
 * The {@link writableDisks}, their backing files, and the targets of copies in progress, which live XML
 * shows. Nobody else may write to these.
 *
 * @param use with `any`, the result covers all disks, including read-only ones. Nobody else may delete these
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function heldDisks(xml: string, use: DiskUse = "own"): readonly string[] {
  const disks = usedDisks(xml).disks.filter((disk) => COUNTS_AS[disk.use].includes(use));
  return [...new Set(disks.map(({ source }) => source).filter(isPath))];
}

/**
 * The name of a VM and its disks: the same as {@link heldDisks} returns, with the use of each disk, and
 * volumes of pools as well. Paths are normalised.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function usedDisks(xml: string): { readonly name: string; readonly disks: readonly UsedDisk[] } {
  const domain = readParts(xml, "domain", PARTS);
  const disks = disksIn(domain).flatMap((disk) => {
    const isRaw = attribute(child(disk, "driver"), "type") === "raw";
    const isForeign = (source: string | PoolVolume) =>
      isPath(source) && isIscsi(source) && !isOwnIscsiDisk(disk);
    // only the first one is the disk itself
    return Array.from(
      sourcesWithin(disk),
      (source, at): UsedDisk => ({
        source,
        // All linked clones and live restores read these.
        use: isPath(source) && (isImageFile(source) || at > 0 && isBackupFile(source)) ? "any" : useOf(disk),
        isRaw: isRaw && at === 0,
        ...isForeign(source) && { isForeign: true },
      }),
    );
  });
  return { name: shownName(domain), disks };
}

/**
 * The images whose backing files the definition does not name. libvirt then reads them from the headers of
 * the images.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function probedImages(xml: string): readonly UsedDisk["source"][] {
  return disksIn(readParts(xml, "domain", PARTS)).flatMap((disk) => {
    let image = disk;
    for (let base = child(disk, "backingStore"); base !== undefined; base = child(base, "backingStore")) {
      image = base;
    }
    const format = attribute(child(image, "driver") ?? child(image, "format"), "type");
    return format === "qcow2" ? sourceOf(child(image, "source")) ?? [] : [];
  });
}

/**
 * The path of a disk by its name in libvirt, such as "vda". Undefined if there is no such disk, or if it has
 * no path.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function pathOfDisk(xml: string, target: string): string | undefined {
  const disk = disksIn(readParts(xml, "domain", PARTS)).find((disk) =>
    attribute(child(disk, "target"), "dev") === target
  );
  return disk && [...sourcesWithin(disk)].find(isPath);
}

/**
 * The image file of a `<disk>` that only its VM writes to, and then the backing files that the element names.
 * Undefined stands for a source that is no plain file. Empty for any other disk.
 */
export function ownImageFiles(disk: XmlElement): readonly (string | undefined)[] {
  if (useOf(disk) !== "own") return [];
  const files: (string | undefined)[] = [];
  for (let at: XmlElement | undefined = disk; child(at, "source"); at = child(at, "backingStore")) {
    const source = child(at, "source");
    const file = child(source, "dataStore") ? undefined : attribute(source, "file");
    files.push(file && normalize(file));
  }
  return files;
}

function isPath(source: string | PoolVolume): source is string {
  return typeof source === "string";
}

/** Also persistent memory (nvdimm, virtio-pmem), which is a file that the guest writes to. */
function disksIn(domain: XmlElement): readonly XmlElement[] {
  const devices = child(domain, "devices");
  const memory = children(devices, "memory").map((module) => trimmedText(descend(module, "source", "path")));
  return [
    ...children(devices, "disk"),
    ...memory.filter((path) => path !== "").map((path) => diskWith(path, { use: "own", isRaw: true })),
  ];
}

/** A minimal `<disk>` element that shows how a VM uses the disk. */
function diskWith(path: string, { use, isRaw }: DiskUsage): XmlElement {
  const sharing = { own: undefined, write: "shareable", any: "readonly" }[use];
  return element(
    "disk",
    {},
    isRaw ? element("driver", { type: "raw" }) : undefined,
    element("source", { file: path }),
    sharing && element(sharing),
  );
}

/**
 * Adds disks to a definition that only shows which disks are in use. No VM is defined from it.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function withUsedDisks(xml: string, disks: ReadonlyMap<string, DiskUsage>): string {
  if (disks.size === 0) return xml;
  const document = XmlDocument.parse(xml, "domain");
  const devices = document.root.child("devices") ?? document.root.append(element("devices"));
  for (const [path, usage] of disks) devices.append(diskWith(path, usage));
  return document.print();
}

function useOf(disk: XmlElement): DiskUse {
  const isWritable = ["disk", "lun"].includes(attribute(disk, "device") ?? "disk");
  if (!isWritable || isSeed(disk) || child(disk, "readonly")) return "any";
  return child(disk, "shareable") ? "write" : "own";
}

/** All sources, at any depth: `<backingStore>` and `<mirror>` have their own. */
function* sourcesWithin(of: XmlElement): Generator<string | PoolVolume> {
  for (const inner of of.children) {
    const source = inner.name === "source" ? sourceOf(inner) : undefined;
    if (source !== undefined) yield source;
    if (["source", "backingStore", "mirror", "dataStore"].includes(inner.name)) yield* sourcesWithin(inner);
  }
}

function sourceOf(element: XmlElement | undefined): string | PoolVolume | undefined {
  const path = attribute(element, "file") ?? attribute(element, "dev") ?? attribute(element, "dir");
  if (path !== undefined) return normalize(path);
  const [pool, volume] = [attribute(element, "pool"), attribute(element, "volume")];
  return pool === undefined || volume === undefined
    ? iscsiPathOf(element) ?? networkPathOf(element)
    : { pool, volume };
}
