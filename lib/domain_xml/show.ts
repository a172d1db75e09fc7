// SPDX-License-Identifier: GPL-2.0-or-later
import { Firmware } from "../model/enums.ts";
import { unescapeXml } from "./xml/element.ts";
import { type ParsedDomain, parseDomainXml } from "./parse.ts";
import { NO_DISK } from "./parse_devices.ts";
import { outlinedSummary } from "./summary.ts";
import { markupOf } from "./xml/scan.ts";
import { ifReadable } from "./xml/if_readable.ts";

/**
 * Describes a definition as well as possible, even if it cannot be read. Never fails. The result is only for
 * displaying the VM, not for operations that need the definition.
 */
export function showDomain(uuid: string, xml: string): ParsedDomain {
  return ifReadable(() => parseDomainXml(xml)) ?? glimpse(uuid, xml);
}

/** Finds what it can by relying on the indentation that libvirt prints. */
function glimpse(uuid: string, xml: string): ParsedDomain {
  const text = (name: string) => {
    const [, found = ""] = new RegExp(`\\n {2}<${name}(?: [^<>]*)?>([^<]*)<`).exec(markupOf(xml)) ?? [];
    return unescapeXml(found, "kept");
  };
  const number = (name: string) => Math.trunc(Number(text(name)) || 0);
  return outline({
    uuid,
    name: text("title") || text("name") || uuid,
    vcpus: number("vcpu"),
    memoryMiB: Math.ceil(number("memory") / 1024),
  });
}

/** A domain of which only these properties are known. */
export function outline(o: { uuid: string; name: string; vcpus: number; memoryMiB: number }): ParsedDomain {
  const { uuid, name, vcpus } = outlinedSummary(o);
  return {
    uuid,
    def: {
      name,
      cpudef: { model: "", nodes: 1, sockets: vcpus, cores: 1, threads: 1 },
      memory: { total: Math.min(0x7fff_ffff, o.memoryMiB), hp: false },
      numa: { placement: false },
      osdisk: NO_DISK,
      disks: [],
      nets: [],
      vlanid: 0,
      firmware: Firmware.bios,
      genid: "",
      custom: [],
    },
    operations: [],
  };
}
