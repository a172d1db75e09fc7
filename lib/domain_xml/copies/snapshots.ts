// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The snapshots of a VM in its definition. Their tree is JSON in the metadata. So it changes at the same
 * instant as the chains of the disks, and goes wherever the definition goes.
 */
import * as z from "zod";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { isImageFile } from "../../model/storage/image.ts";
import { CONSISTENCIES } from "../../model/storage/snapshot.ts";
import {
  chainOf,
  isWellFormed,
  nextStep,
  NO_SNAPSHOTS,
  type SnapshotTree,
  topOf,
  volumesOf,
} from "../../model/storage/snapshot_tree.ts";
import { released } from "../../model/storage/temporary_layers.ts";
import { parseIfJson } from "../../std/json.ts";
import { targetOf } from "../devices/disks.ts";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import {
  attribute,
  child,
  children,
  element,
  printXml,
  trimmedText,
  type XmlElement,
} from "../xml/element.ts";
import { fileIn, layerElements, rootElement } from "../devices/layers.ts";
import { metadataEntry, putMetadata, WORK_NAMESPACES } from "../metadata.ts";
import { readXml } from "../xml/read.ts";
import { DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { isUuid } from "../../model/uuid.ts";

const NAMESPACE = WORK_NAMESPACES.snapshots;
/** Versions that would revert a VM without its volumes refuse the second format. */
const FORMAT = "1", WITH_VOLUMES = "2";
/** Those that know no retained disks refuse the third. */
const WITH_RETAINED = "3";

/** Ids become parts of file names. */
const Id = z.string().regex(/^[0-9a-f]{8}$/), LayerId = Id.or(z.literal(""));

const StoredTree: z.ZodType<SnapshotTree> = z.looseObject({
  disks: z.record(
    z.string(),
    z.looseObject({ top: LayerId, parents: z.record(Id, LayerId), temporary: z.array(Id).optional() }),
  ),
  snapshots: z.array(z.looseObject({
    id: Id,
    name: z.string(),
    description: z.string(),
    taken: z.int(),
    parent: Id.optional(),
    consistency: z.enum(CONSISTENCIES),
    layers: z.record(z.string(), LayerId),
    volumes: z.array(z.string()).optional(),
    isTemporary: z.literal(true).optional(),
    job: z.looseObject({ id: z.string(), name: z.string() }).optional(),
    state: z.looseObject({ id: Id, sha256: z.string() }).optional(),
    formerPaths: z.record(z.string(), z.string()).optional(),
  })),
  current: Id.optional(),
  isReverting: z.literal(true).optional(),
  revertsTpm: z.literal(true).optional(),
  retained: z.record(
    z.string(),
    z.looseObject({
      id: z.string(),
      man: z.enum(DiskManagement),
      prov: z.enum(DiskProvisioning),
      image: z.string().optional(),
      isDeleted: z.boolean(),
      entry: z.string().refine(isUuid),
    }),
  ).optional(),
  isPaused: z.literal(true).optional(),
});

/**
 * The tree in a definition. One that other tools have copied from another VM does not count.
 * @throws VirtxError conflict: it cannot be read
 */
export function readTree(xml: string): SnapshotTree {
  if (!xml.includes(NAMESPACE)) return NO_SNAPSHOTS;
  const domain = readXml(xml, "domain", "kept");
  const entry = metadataEntry(domain, NAMESPACE);
  if (entry === undefined || attribute(entry, "vm") !== trimmedText(child(domain, "uuid"))) {
    return NO_SNAPSHOTS;
  }
  if (![FORMAT, WITH_VOLUMES, WITH_RETAINED].includes(attribute(entry, "format") ?? "")) {
    throw new VirtxError("conflict", msg`a later version of virtxd has made its snapshots`);
  }
  const tree = StoredTree.safeParse(parseIfJson(entry.text)).data;
  if (tree !== undefined && isWellFormed(tree)) return tree;
  throw new VirtxError("conflict", msg`the list of its snapshots is damaged`);
}

/** Whether a tree may have something left to do. Far cheaper than {@link readTree}. */
export function mayBeUnfinished(xml: string | undefined): boolean {
  return xml !== undefined && xml.includes(NAMESPACE) && /(unfinished|temporary)=["']yes/.test(xml);
}

/** The files of each disk that is a file, the top first, by the disk's path. */
export function chainsIn(xml: string): ReadonlyMap<string, readonly string[]> {
  const disks = disksIn(readXml(xml, "domain", "kept")).filter((disk) => fileIn(disk) !== "");
  return new Map(disks.map((disk) => [fileIn(rootElement(disk)), layerElements(disk).map(fileIn)]));
}

/** Tells whether a definition has a layer in a disk or in its tree, or has given it up. */
export function knowsLayer(xml: string): (id: string) => boolean {
  const domain = readXml(xml, "domain", "kept");
  // Not all of the text: the record of a failed operation may name the file.
  const texts = [NAMESPACE, WORK_NAMESPACES.forgotten].map((name) => metadataEntry(domain, name)?.text ?? "");
  const known = [...texts, ...disksIn(domain).flatMap(layerElements).map(fileIn)].join();
  return (id) => known.includes(id);
}

/**
 * Returns the definition with the tree, and with the chain of each of its disks.
 * @param images of linked clones, by the disk's path. Those that the definition names already are kept
 */
export function withTree(xml: string, tree: SnapshotTree, images?: ReadonlyMap<string, string>): string {
  const document = XmlDocument.parse(xml, "domain");
  const { root } = document;
  for (const disk of disksIn(root)) {
    const path = fileIn(rootElement(disk));
    if (!(path in tree.disks)) continue;
    const chain = chainOf(tree, topOf(tree, path));
    const image = images?.get(path) ?? fileIn(child(rootElement(disk), "backingStore"));
    // Once a disk names any backing file, libvirt puts only the named ones into the AppArmor profile.
    writeChain(disk, chain.length > 1 && isImageFile(image) ? [...chain, image] : chain);
  }
  const vm = trimmedText(child(root, "uuid"));
  const format = tree.retained ? WITH_RETAINED : volumesOf(tree).length > 0 ? WITH_VOLUMES : FORMAT;
  // Not `unfinished`, which means that there is a next step to take.
  const temporary = tree.snapshots.some(({ isTemporary }) => isTemporary) ? "yes" : undefined;
  const attributes = { xmlns: NAMESPACE, format, vm, unfinished: nextStep(tree) && "yes", temporary };
  const isEmpty = Object.keys(tree.disks).length === 0 && format === FORMAT;
  putMetadata(
    root,
    NAMESPACE,
    isEmpty ? undefined : element("data-snapshots", attributes, JSON.stringify(tree)),
  );
  return document.print();
}

/** Gives a guest with a generation id another one, by which it notices that its disks went back in time. */
export function withNewGeneration(xml: string): string {
  const document = XmlDocument.parse(xml, "domain");
  document.root.child("genid")?.setText(crypto.randomUUID());
  return document.print();
}

/**
 * The request by which a guest switches to new tops (libvirt's formatsnapshot).
 * @param definition has the new tops of these `disks`, with their labels
 * @param memory the file for the guest's memory, if that is saved
 */
export function switchXml(
  live: string,
  definition: string,
  disks: readonly string[],
  memory?: string,
): string {
  const defined = disksIn(readXml(definition, "domain", "kept"));
  const parts = disksIn(readXml(live, "domain", "kept")).map((disk) => {
    const [path, name] = [fileIn(rootElement(disk)), targetOf(disk)];
    if (!disks.includes(path)) return element("disk", { name, snapshot: "no" });
    const source = child(defined.find((one) => fileIn(rootElement(one)) === path), "source");
    const labels = children(source, "seclabel");
    const top = element("source", { file: attribute(source, "file") }, labels);
    return element("disk", { name, snapshot: "external" }, element("driver", { type: "qcow2" }), top);
  });
  const saved = memory === undefined ? undefined : element("memory", { snapshot: "external", file: memory });
  return printXml(element("domainsnapshot", {}, saved, element("disks", {}, parts)));
}

/** Notes what {@link wasReverted} needs to know of a VM before it is reverted to a snapshot. */
export function beforeRevert(tree: SnapshotTree, snapshot: string): string {
  const layers = Object.values(tree.disks).flatMap(({ parents }) => Object.keys(parents));
  return JSON.stringify({ snapshot, current: released(tree).current, layers });
}

/** Whether a definition has the new tops of that revert. */
export function wasReverted(xml: string, before: string): boolean {
  const { snapshot, current, layers } = JSON.parse(before);
  const tree = readTree(xml);
  const hasNewTop = Object.values(tree.disks).some(({ top }) => top !== "" && !layers.includes(top));
  return tree.current === snapshot && (current !== snapshot || hasNewTop);
}

function writeChain(disk: XmlNode, [top = "", ...bases]: readonly string[]): void {
  const formatOf = (file: string) => file.endsWith(".qcow2") ? "qcow2" : "raw";
  (disk.child("driver") ?? disk.append(element("driver", { name: "qemu" }))).set("type", formatOf(top));
  disk.child("source")?.set("file", top);
  disk.remove(disk.child("backingStore"));
  const store = bases.reduceRight<XmlElement | undefined>((below, file) =>
    element(
      "backingStore",
      { type: "file" },
      element("format", { type: formatOf(file) }),
      element("source", { file }),
      below,
    ), undefined);
  if (store) disk.insertAfter(disk.child("source"), store);
}

export function disksIn<E extends XmlElement & { readonly children: readonly E[] }>(domain: E): readonly E[] {
  const devices: readonly E[] = domain.children.find(({ name }: E) => name === "devices")?.children ?? [];
  return devices.filter(({ name }) => name === "disk");
}
