// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow, LOCAL_VARIABLES_ROOT, LOCAL_VARSTORE_ROOT, SHARED_ROOT } from "../../model/paths.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, descend, element, trimmedText, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";

/**
 * The file that contains a domain's UEFI variables. Undefined if it has none, or if they are not in a file.
 * libvirt before 9.2 omits the file from an inactive definition if it is in the default place.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function variablesFile(xml: string): string | undefined {
  return variablesFileOf(readXml(xml, "domain", "kept"));
}

/** Like {@link variablesFile}, but also undefined if the file is on the shared storage. */
export function localVariables(xml: string): string | undefined {
  const file = variablesFile(xml);
  return file === undefined || isBelow(file, SHARED_ROOT) ? undefined : file;
}

/** Tells `warn` if a copy of the VM lacks its UEFI variables. */
export function warnOfLocalVariables(xml: string, to?: { warn(text: MessageLike): void }): void {
  if (localVariables(xml) === undefined) return;
  to?.warn(msg`its UEFI variables are left out, because only its host has them; [virtx vm modernize]
    moves them`);
}

/** Whether a domain keeps its UEFI variables in the JSON file of a `<varstore>`, instead of a flash image. */
export function hasVarstore(xml: string): boolean {
  return xml.includes("<varstore") && descend(readXml(xml, "domain", "kept"), "os", "varstore") !== undefined;
}

/** Like {@link variablesFile}, for a parsed document. */
function variablesFileOf(domain: XmlElement): string | undefined {
  const os = child(domain, "os");
  const name = trimmedText(child(domain, "name"));
  const varstore = child(os, "varstore");
  if (varstore !== undefined) return attribute(varstore, "path") ?? `${LOCAL_VARSTORE_ROOT}/${name}.json`;
  const nvram = child(os, "nvram");
  if (attribute(child(os, "loader"), "stateless") === "yes") return undefined;
  if (nvram === undefined && !impliesNvram(os)) return undefined;
  const source = child(nvram, "source");
  if (source !== undefined) return attribute(source, "file");
  return trimmedText(nvram) || `${LOCAL_VARIABLES_ROOT}/${name}_VARS.fd`;
}

/** Whether libvirt adds an `<nvram>` at the start. A ROM has no variables; a writable flash has its own. */
function impliesNvram(os: XmlElement | undefined): boolean {
  const loader = child(os, "loader");
  const type = attribute(loader, "type");
  if (type === "pflash") return attribute(loader, "readonly") !== "no";
  const isChosen = type !== undefined || trimmedText(loader) !== "";
  return !isChosen && attribute(os, "firmware") === "efi";
}

/** Returns the definition with its UEFI variables in that file, and otherwise unchanged. */
export function withVariablesFile(xml: string, path: string): string {
  const document = XmlDocument.parse(xml, "domain");
  const os = document.root.child("os");
  const varstore = os?.child("varstore");
  const nvram = os?.child("nvram");
  const source = nvram?.child("source");
  if (varstore) varstore.set("path", path);
  else if (source) source.set("file", path);
  else if (nvram) nvram.setText(path);
  else {
    os?.insertAfter(
      os.child("loader") ?? os.child("firmware") ?? os.child("type"),
      element("nvram", {}, path),
    );
  }
  return document.print();
}
