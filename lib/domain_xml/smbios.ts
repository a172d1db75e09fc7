// SPDX-License-Identifier: GPL-2.0-or-later
/** The SMBIOS strings of a guest (libvirt's formatdomain, "SMBIOS System Information"). */
import { isDeepStrictEqual } from "node:util";
import { type Smbios, SMBIOS_FIELDS } from "../model/hardware.ts";
import { normaliseHardware } from "../model/definition/normalise.ts";
import type { XmlNode } from "./xml/document.ts";
import { attribute, child, children, descend, element, trimmedText, type XmlElement } from "./xml/element.ts";

/** Undefined if the guest gets none of these strings. */
export function readSmbios(domain: XmlElement): Smbios | undefined {
  if (attribute(descend(domain, "os", "smbios"), "mode") !== "sysinfo") return undefined;
  const info = domain.children.find(isSmbios);
  const entries = children(child(info, "system"), "entry");
  const { smbios = {} } = normaliseHardware({
    smbios: {
      ...Object.fromEntries(entries.map((entry) => [attribute(entry, "name"), trimmedText(entry)])),
      oem: children(child(info, "oemStrings"), "entry").map(trimmedText),
    },
  });
  return Object.keys(smbios).length > 0 ? smbios : undefined;
}

/** Changes nothing if the domain has these strings already. Its other SMBIOS data stays. */
export function writeSmbios(domain: XmlNode, wanted: Smbios | undefined): void {
  if (isDeepStrictEqual(readSmbios(domain), wanted)) return;
  const info = domain.children.find(isSmbios) ?? domain.append(element("sysinfo", { type: "smbios" }));
  const put = (name: string, entries: readonly XmlElement[]) =>
    entries.length > 0
      ? info.put(info.child(name), element(name, {}, entries))
      : info.remove(info.child(name));
  put("system", [
    ...children(info.child("system"), "entry").filter((entry) => attribute(entry, "name") === "uuid"),
    ...SMBIOS_FIELDS.flatMap((name) => wanted?.[name] ? [element("entry", { name }, wanted[name])] : []),
  ]);
  put("oemStrings", (wanted?.oem ?? []).map((text) => element("entry", {}, text)));
  const os = domain.child("os");
  if (info.children.length > 0) {
    return void os?.put(os.child("smbios"), element("smbios", { mode: "sysinfo" }));
  }
  domain.remove(info);
  os?.remove(os.child("smbios"));
}

function isSmbios(part: XmlElement): boolean {
  return part.name === "sysinfo" && attribute(part, "type") === "smbios";
}
