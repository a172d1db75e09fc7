// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The record of which disk and which NIC is which (domain-xml.md).
 *
 * virsh and earlier versions change devices and leave the record as it is. So an entry only counts while its
 * device is recognizably the same, and a device without an entry gets an ID that is derived from the XML.
 * Entries hold digests, so that replacing a path throughout the XML does not hand an ID to another file.
 */
import {
  addedId,
  DEVICE_ID,
  digest,
  foundDiskId,
  foundId,
  type Identity,
  LABEL,
  stemOf,
} from "../model/definition/identity.ts";
import { SKIP_BACKUP_ID } from "../model/storage/backup.ts";
import { allDisks, type Vmdef } from "../model/vm.ts";
import { given } from "../std/given.ts";
import { isSameData } from "../std/json.ts";
import { isOwnAlias, parseDiskAlias } from "./devices/alias.ts";
import { targetOf } from "./devices/disks.ts";
import { macIn, requireMac } from "./devices/mac_addresses.ts";
import { localChildren, metadataEntry, putMetadata } from "./metadata.ts";
import { diskElements, sourcePath } from "./parse_devices.ts";
import { XmlDocument, type XmlNode } from "./xml/document.ts";
import {
  attribute,
  child,
  children,
  element,
  printXml,
  trimmedText,
  type XmlElement,
} from "./xml/element.ts";
import { foreignBases } from "./devices/layers.ts";

const NAMESPACE = "virtxd-identities";

/**
 * A default of `<driver>`, spelled out on recorded disks. Whoever replaces the `<disk>` drops it, and so
 * shows that this is another disk. Unlike a serial number or an alias, no guest can see it.
 */
const MARK = "copy_on_read";

/** The identities of the `<disk>` and `<interface>` elements of a domain. */
export type Identities = ReadonlyMap<XmlElement, Identity>;

export function hasIdentities(domain: XmlElement): boolean {
  return metadataEntry(domain, NAMESPACE) !== undefined;
}

/** Each disk and NIC has an ID. Live XML has the record of the guest's start, so read the definition. */
export function readIdentities(domain: XmlElement): Identities {
  const record = metadataEntry(domain, NAMESPACE);
  const epoch = attribute(record, "epoch") ?? "";
  const entries = new Set(record ? localChildren(record, "device") : []);
  const nodes = devicesOf(domain);
  const found = new Map<XmlElement, Identity>();
  for (const fits of entries.size === 0 ? [] : [isAsRecorded, wasSwitched, wasMoved, wasOverlaid]) {
    for (const node of nodes.filter((node) => !found.has(node))) {
      const entry = [...entries].find((one) => fits(one, node));
      const [id = "", label = ""] = [attribute(entry, "id"), attribute(entry, "label")];
      const isTaken = [...found.values()].some((other) => other.id === id || other.label === label);
      if (entry === undefined || !DEVICE_ID.test(id) || isTaken) continue;
      entries.delete(entry);
      found.set(node, {
        id,
        ...LABEL.test(label) && { label },
        ...attribute(entry, "keep") === "yes" && { keep: true },
        ...attribute(entry, SKIP_BACKUP_ID) === "yes" && { skip_backup: true },
        ...given({ origin: attribute(entry, "origin") }),
      });
    }
  }
  const vm = trimmedText(child(domain, "uuid"));
  const ids = new Set([...found.values()].map(({ id }) => id));
  for (const node of nodes.filter((node) => !found.has(node))) {
    let id = foundDiskId(vm, epoch, keyOf(node), parseDiskAlias(aliasOf(node)).man);
    while (ids.has(id)) id = foundId(id); // other tools can attach a file twice
    ids.add(id);
    found.set(node, { id });
  }
  return found;
}

/**
 * Records these identities, unless the domain has them already. A device without an ID gets a new one.
 * @param before those that it had before its devices were changed
 * @param seed see DomainContext
 */
export function writeIdentities(domain: XmlNode, wanted: Identities, before: Identities, seed = ""): void {
  const nodes = devicesOf(domain);
  const present = readIdentities(domain);
  const isRecorded = (node: XmlElement): boolean =>
    isSameData(present.get(node), given({ ...wanted.get(node) }));
  const record = metadataEntry(domain, NAMESPACE);
  const kept = new Set([...wanted.values()].map(({ id }) => id));
  const formerIds = [...record?.children ?? []].map((entry) => attribute(entry, "id"));
  const isAnyGone = [...formerIds, ...[...before.values()].map(({ id }) => id)].some((id) => !kept.has(id));
  if (!isAnyGone && nodes.every(isRecorded)) return;
  // With another epoch, a later device in the place of one that is gone derives another ID.
  const epoch = digest(trimmedText(child(domain, "uuid")), attribute(record, "epoch") ?? "", seed);
  const entries = nodes.flatMap((node, position) => {
    const { id = addedId(epoch, String(position)), label, origin, keep, skip_backup } = wanted.get(node) ??
      {};
    if (node.name === "disk") {
      const files = filesOf(record?.children.find((entry) => attribute(entry, "id") === id));
      return [diskEntry(node, { id, label, origin, keep, skip_backup }, files)];
    }
    if (label !== undefined) requireMac(domain, node);
    // Its ID follows from the address that libvirt chooses.
    return macIn(node) === "" ? [] : [element("device", { id, label, key: digest(keyOf(node)) })];
  });
  putMetadata(domain, NAMESPACE, element("data-identities", { xmlns: NAMESPACE, epoch }, entries));
}

/** A disk to which another tool has given another file. */
export interface SwitchedDisk {
  readonly path: string;
  /** The files that it has had, the latest first. */
  readonly earlier: readonly string[];
}

/**
 * The record by which such a disk keeps its identity, also once it is back at an earlier file. Unlike
 * {@link writeIdentities}, this changes no device, so it can be stored while that tool is at work.
 * @returns the disk's ID, and the change for virDomainSetMetadata
 */
export function switchedRecord(
  xml: string,
  disk: SwitchedDisk,
): {
  readonly id: string;
  readonly change: { uri: string; key: string; xml: string; live: false };
} {
  const { id, epoch, entries } = switchedEntries(xml, disk);
  const fresh = element("data-identities", { epoch }, entries);
  return { id, change: { uri: NAMESPACE, key: NAMESPACE, xml: printXml(fresh), live: false } };
}

/** The same, for a definition that is not stored yet. */
export function withSwitchedDisk(xml: string, disk: SwitchedDisk): string {
  const { epoch, entries } = switchedEntries(xml, disk);
  const document = XmlDocument.parse(xml, "domain");
  putMetadata(document.root, NAMESPACE, element("data-identities", { xmlns: NAMESPACE, epoch }, entries));
  return document.print();
}

function switchedEntries(
  xml: string,
  { path, earlier }: SwitchedDisk,
): { readonly id: string; readonly epoch: string | undefined; readonly entries: readonly XmlElement[] } {
  const { root } = XmlDocument.parse(xml, "domain");
  const record = metadataEntry(root, NAMESPACE);
  const entries = record ? localChildren(record, "device") : [];
  const node = devicesOf<XmlNode>(root).find((one) => one.name === "disk" && keyOf(one) === path);
  const idNow = (): string => (node && readIdentities(root).get(node)?.id) ?? "";
  const entryOf = (id: string): XmlElement | undefined => entries.find((one) => attribute(one, "id") === id);
  const first = earlier.at(-1) ?? path;
  // It is the disk that it would be with an earlier file: a recorded one, or else the first.
  for (const file of earlier) {
    if (node === undefined || entryOf(idNow()) !== undefined) break;
    node.remove(node.child("backingStore"));
    node.put(node.child("source"), element("source", { file }));
  }
  const id = idNow();
  const files = [path, ...earlier].map((file) => digest(file)).join(" ");
  const attributesOf = (entry?: XmlElement): Record<string, string> =>
    Object.fromEntries(entry?.attributes ?? []);
  const switched = element("device", { id, key: digest(first), ...attributesOf(entryOf(id)), files });
  const others = entries.filter((entry) => entry !== entryOf(id))
    .map((entry) => element("device", attributesOf(entry)));
  return { id, epoch: attribute(record, "epoch"), entries: [...others, switched] };
}

/** The identities that a definition asks for. `disks` are the elements of its disks, in its order. */
export function identitiesIn(def: Vmdef, domain: XmlElement, disks: readonly XmlElement[]): Identities {
  const pairs = (nodes: readonly XmlElement[], devices: readonly Identity[]) =>
    nodes.map((node, at) => {
      const { id, label, origin, keep, skip_backup } = devices[at] ?? {};
      return [node, { id, label, origin, keep, skip_backup }] as const;
    });
  const nics = children(child(domain, "devices"), "interface");
  // The placeholder for a missing OS disk has no element.
  return new Map([
    ...pairs(disks, allDisks(def).slice(allDisks(def).length - disks.length)),
    ...pairs(nics, def.nets),
  ]);
}

/**
 * The disks of other tools get no mark, because virtxd changes in them only what it is asked to.
 * @param files those of its former entry. They count until virtxd itself gives the disk another file
 */
function diskEntry(
  node: XmlNode,
  { skip_backup, ...identity }: Identity,
  files: readonly string[],
): XmlElement {
  const key = digest(keyOf(node));
  const driver = node.child("driver");
  if (isOwnAlias(aliasOf(node)) && !isDrive(node) && attribute(driver, MARK) === undefined) {
    driver?.set(MARK, "off");
  }
  const place = isMarked(node)
    ? { stem: digest(stemOf(keyOf(node))), alias: digest(aliasOf(node) ?? ""), letter: letterOf(node) }
    : {};
  return element("device", {
    ...identity,
    keep: identity.keep ? "yes" : undefined,
    [SKIP_BACKUP_ID]: skip_backup ? "yes" : undefined,
    key,
    files: files.includes(key) && [...new Set(files)].filter((file) => file !== key).join(" ") || undefined,
    ...place,
  });
}

function devicesOf<E extends XmlElement & { readonly children: readonly E[] }>(domain: E): readonly E[] {
  const devices: readonly E[] = domain.children.find(({ name }: E) => name === "devices")?.children ?? [];
  return [...diskElements(devices), ...devices.filter(({ name }) => name === "interface")];
}

/** A NIC is known by its address, a CD-ROM drive by its place, and any other disk by its path. */
function keyOf(node: XmlElement): string {
  if (node.name === "interface") return `nic ${macIn(node)}`;
  return isDrive(node) ? `drive ${aliasOf(node) ?? targetOf(node)}` : sourcePath(node);
}

function isAsRecorded(entry: XmlElement, node: XmlElement): boolean {
  const isMarkExpected = attribute(entry, "letter") !== undefined;
  return attribute(entry, "key") === digest(keyOf(node)) && (!isMarkExpected || isInItsPlace(entry, node));
}

/** Another tool has given the disk another file, and virtxd has noticed that. */
function wasSwitched(entry: XmlElement, node: XmlElement): boolean {
  const isMarkExpected = attribute(entry, "letter") !== undefined;
  return attribute(entry, "files") !== undefined && filesOf(entry).includes(digest(keyOf(node))) &&
    (!isMarkExpected || isInItsPlace(entry, node));
}

/** An earlier version has moved or restored the disk. */
function wasMoved(entry: XmlElement, node: XmlElement): boolean {
  return isInItsPlace(entry, node) && attribute(entry, "stem") === digest(stemOf(keyOf(node)));
}

/** Another tool has put an overlay on the disk. */
function wasOverlaid(entry: XmlElement, node: XmlElement): boolean {
  return foreignBases(node).some((base) => filesOf(entry).includes(digest(base)));
}

/** The digests of all files that an entry knows its disk by. See {@link switchedRecord}. */
function filesOf(entry: XmlElement | undefined): readonly string[] {
  return `${attribute(entry, "key") ?? ""} ${attribute(entry, "files") ?? ""}`.split(" ").filter(Boolean);
}

/** Another bus changes the alias, and another order the letter. */
function isInItsPlace(entry: XmlElement, node: XmlElement): boolean {
  const alias = aliasOf(node);
  return isMarked(node) &&
    (alias !== undefined && attribute(entry, "alias") === digest(alias) ||
      attribute(entry, "letter") === letterOf(node));
}

function isMarked(node: XmlElement): boolean {
  return attribute(child(node, "driver"), MARK) !== undefined;
}

function isDrive(node: XmlElement): boolean {
  return attribute(node, "device") === "cdrom";
}

/** Other aliases only last while a guest runs. */
function aliasOf(node: XmlElement): string | undefined {
  return children(node, "alias").map((alias) => attribute(alias, "name")).find((name) =>
    name?.startsWith("ua-")
  );
}

function letterOf(node: XmlElement): string {
  return targetOf(node).slice(2);
}
