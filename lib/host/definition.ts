// SPDX-License-Identifier: GPL-2.0-or-later
import { type DomainSummary, outlinedSummary, parseSummary, showDomain } from "../domain_xml/mod.ts";
import type { DomainGlimpse } from "../libvirt/bindings/domain.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { vcpus } from "../model/vm.ts";
import { markupOf } from "../domain_xml/xml/scan.ts";

/** What the figures of a VM depend on in its definition. */
export interface DomainHardware {
  /** MiB. */
  readonly memoryMiB: number;
  /** Whether the memory consists of hugepages. */
  readonly hugepages: boolean;
  /** Set if those have 1 GiB. The figures of a host do not count them, see countedMiB. */
  readonly giantPages?: true;
  /** Target names (sda) of removable media, which do not count as disks. */
  readonly removable: ReadonlySet<string>;
}

/** A domain's inactive XML as libvirt returns it, with what the monitor needs from it. */
export interface Definition {
  /** Undefined if libvirt does not return it now; then the other fields contain what is known otherwise. */
  readonly xml: string | undefined;
  readonly summary: DomainSummary;
  readonly hardware: DomainHardware;
  /** Why it cannot be parsed, or not completely. The other fields contain what could be parsed. */
  readonly flaw: string | undefined;
}

/** Never throws: a VM with an unreadable definition is still a VM. */
export function readDefinition(xml: string, uuid = ""): Definition {
  const hardware = readHardware(xml);
  try {
    return { xml, summary: parseSummary(xml), hardware, flaw: undefined };
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    const { def: { name, vlanid, custom, cpudef } } = showDomain(uuid, xml);
    const summary = { uuid, name, vlanid, custom, vcpus: vcpus(cpudef) };
    return { xml, summary, hardware, flaw: errorMessage(error) };
  }
}

/**
 * Stands for a definition that libvirt does not return now. The VM may have any disks, so a missing disk
 * means nothing.
 */
export function withheldDefinition(uuid: string, { name, vcpus, memoryKiB }: DomainGlimpse): Definition {
  return {
    xml: undefined,
    summary: outlinedSummary({ uuid, name, vcpus }),
    hardware: { memoryMiB: Math.trunc(memoryKiB / 1024), hugepages: false, removable: NO_TARGETS },
    flaw: undefined,
  };
}

const NO_TARGETS: ReadonlySet<string> = new Set();

/**
 * Searches by the indentation that libvirt prints, two spaces before each top-level element, so that deeper
 * elements do not match (metadata may contain anything). That takes a few milliseconds for a thousand
 * definitions, where a parser would take a second.
 */
export function readHardware(definition: string): DomainHardware {
  const xml = markupOf(definition);
  const devices = xml.slice(Math.max(0, xml.indexOf("\n  <devices>")));
  const media = devices.matchAll(
    /<disk type='[a-z]+' device='(?:cdrom|floppy)'[^]*?<target dev='([^']+)'/g,
  );
  const removable = new Set(Array.from(media, ([, target = ""]) => target));
  return {
    memoryMiB: Math.trunc(Number(/\n {2}<memory unit='KiB'>([0-9]+)</.exec(xml)?.[1] ?? 0) / 1024),
    hugepages: /\n {2}<memoryBacking>\n {4}<hugepages[/>]/.test(xml),
    .../\n {4}<hugepages>\n(?: {6}<page .*\n)*? {6}<page size='1048576'/.test(xml) && { giantPages: true },
    removable: removable.size > 0 ? removable : NO_TARGETS,
  };
}
