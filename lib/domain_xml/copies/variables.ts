// SPDX-License-Identifier: GPL-2.0-or-later
import { isBelow, LOCAL_VARIABLES_ROOT, SHARED_ROOT } from "../../model/paths.ts";
import { XmlDocument } from "../xml/document.ts";
import { attribute, child, element, trimmedText, type XmlElement } from "../xml/element.ts";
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
export function warnOfLocalVariables(xml: string, to?: { warn(text: string): void }): void {
  if (localVariables(xml) === undefined) return;
  to?.warn("its UEFI variables are left out, because only its host has them; virtx vm modernize moves them");
}

/** Like {@link variablesFile}, for a parsed document. */
function variablesFileOf(domain: XmlElement): string | undefined {
  const os = child(domain, "os");
  const loader = child(os, "loader");
  const isFlash = attribute(os, "firmware") === "efi" || attribute(loader, "type") === "pflash";
  const nvram = child(os, "nvram");
  if ((!isFlash && !nvram) || attribute(loader, "stateless") === "yes") return undefined;
  const source = child(nvram, "source");
  if (source !== undefined) return attribute(source, "file");
  return trimmedText(nvram) || `${LOCAL_VARIABLES_ROOT}/${trimmedText(child(domain, "name"))}_VARS.fd`;
}

/** Returns the definition with its UEFI variables in that file, and otherwise unchanged. */
export function withVariablesFile(xml: string, path: string): string {
  const document = XmlDocument.parse(xml, "domain");
  const os = document.root.child("os");
  const nvram = os?.child("nvram");
  const source = nvram?.child("source");
  if (source) source.set("file", path);
  else if (nvram) nvram.setText(path);
  else {os?.insertAfter(
      os.child("loader") ?? os.child("firmware") ?? os.child("type"),
      element("nvram", {}, path),
    );}
  return document.print();
}
