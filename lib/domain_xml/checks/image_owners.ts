// SPDX-License-Identifier: GPL-2.0-or-later
import { normalize } from "node:path/posix";
import { XmlDocument, type XmlNode } from "../xml/document.ts";
import { attribute, child, children, element, trimmedText, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";
import { ownImageFiles } from "../writable_disks.ts";

/** The user and group as which QEMU runs. */
export interface ImageOwner {
  readonly uid: number;
  readonly gid: number;
}

/** A file that libvirt gives to QEMU's user when a guest starts, and to root when that guest ends. */
export interface RelabelledImage {
  readonly path: string;
  /** The backing files that the definition names. Undefined stands for one that is no plain file. */
  readonly bases: readonly (string | undefined)[];
}

/**
 * The user and group to which libvirt has given the images of a running guest. Undefined if it leaves them as
 * they are, or if the guest runs as root.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function imageOwner(liveXml: string): ImageOwner | undefined {
  const label = children(readXml(liveXml, "domain", "kept"), "seclabel")
    .find((one) => isForOwners(one) && attribute(one, "relabel") === "yes");
  return ownerIn(child(label, "imagelabel"));
}

/**
 * The user and group as which this host runs guests. Undefined for root.
 * @param capabilities the result of virConnectGetCapabilities
 */
export function guestUser(capabilities: string): ImageOwner | undefined {
  const models = children(child(readXml(capabilities, "capabilities"), "host"), "secmodel");
  return ownerIn(child(models.find((one) => trimmedText(child(one, "model")) === "dac"), "baselabel"));
}

/**
 * The images and UEFI variables whose owner libvirt changes. None if the definition has its own settings for
 * the guest's user.
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function relabelledImages(xml: string): readonly RelabelledImage[] {
  const domain = readXml(xml, "domain", "kept");
  const isCustom = (label: XmlElement) => attribute(label, "type") !== "dynamic";
  if (children(domain, "seclabel").some(isCustom)) return [];
  const disks = children(child(domain, "devices"), "disk").map(ownImageFiles);
  const nvram = child(child(domain, "os"), "nvram");
  const variables = attribute(child(nvram, "source"), "file") ?? (trimmedText(nvram) || undefined);
  return [...disks, [variables]].flatMap(([path, ...bases]) => path === undefined ? [] : { path, bases });
}

/**
 * Returns a definition that tells libvirt to leave the owners of these {@link relabelledImages}, and of their
 * backing files, as they are (libvirt's formatdomain, "Security label").
 */
export function withKeptOwners(xml: string, paths: readonly string[]): string {
  const document = XmlDocument.parse(xml, "domain");
  const nvram = document.root.child("os")?.child("nvram");
  if (nvram !== undefined && paths.includes(trimmedText(nvram))) toSourceForm(nvram);
  const disks = document.root.child("devices")?.children.filter(({ name }) => name === "disk") ?? [];
  for (const device of [...disks, nvram]) {
    const source = device?.child("source");
    const file = attribute(source, "file");
    if (source === undefined || file === undefined || !paths.includes(normalize(file))) continue;
    if (children(source, "seclabel").some(isForOwners)) continue;
    source.append(element("seclabel", { model: "dac", relabel: "no" }));
  }
  return document.print();
}

/** Whether a `<seclabel>` is the one that {@link withKeptOwners} adds. */
export function isKeptOwner(label: XmlElement, parent: XmlElement | undefined): boolean {
  return parent?.name === "source" && isForOwners(label) && attribute(label, "relabel") === "no" &&
    label.children.length === 0;
}

/** Only this form of `<nvram>` has a place for a label. */
function toSourceForm(nvram: XmlNode): void {
  const file = trimmedText(nvram);
  nvram.setText("");
  nvram.set("type", "file");
  nvram.append(element("source", { file }));
}

function isForOwners(label: XmlElement): boolean {
  return attribute(label, "model") === "dac";
}

function ownerIn(label: XmlElement | undefined): ImageOwner | undefined {
  const [, uid, gid] = /^\+([1-9]\d*):\+(\d+)$/.exec(trimmedText(label)) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}
