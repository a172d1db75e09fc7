// SPDX-License-Identifier: GPL-2.0-or-later
import type { CustomField } from "../model/vm.ts";
import { attribute, child, children, descend, integer, trimmedText, type XmlElement } from "./xml/element.ts";
import {
  CUSTOM_FIELDS_MAX,
  CUSTOM_NAME_MAX,
  CUSTOM_VALUE_MAX,
  INT16_MAX,
  SHOWN_NAME_MAX,
  VLAN_MAX,
} from "../model/limits.ts";
import { UNPRINTABLE } from "../model/rules.ts";
import { type Metadata, readMetadata } from "./metadata.ts";
import { type Parts, readParts } from "./xml/read_parts.ts";

/** The part of a definition that the inventory stores. */
export interface DomainSummary {
  readonly uuid: string;
  readonly name: string;
  readonly vlanid: number;
  readonly custom: readonly CustomField[];
  readonly vcpus: number;
}

const SUMMARY_PARTS: Parts = new Map<string, Parts>([
  ["name", "all"],
  ["uuid", "all"],
  ["title", "all"],
  ["vcpu", "all"],
  ["metadata", new Map<string, Parts>([["data-vm", "all"], ["data-asked", "all"]])],
  ["devices", new Map<string, Parts>([["interface", new Map<string, Parts>([["vlan", "all"]])]])],
]);

/**
 * Reads the summary alone, for many domains at once. The result equals that of {@link parseDomainXml}, but is
 * some ten times faster.
 *
 * @throws VirtxError `internal` if the document is not well-formed or not a `<domain>`
 */
export function parseSummary(xml: string): DomainSummary {
  const domain = readParts(xml, "domain", SUMMARY_PARTS);
  return summarise(domain, readMetadata(domain));
}

/** The summary of a domain of which only these properties are known. */
export function outlinedSummary(o: { uuid: string; name: string; vcpus: number }): DomainSummary {
  const vcpus = Math.max(1, Math.min(INT16_MAX, o.vcpus));
  return { uuid: o.uuid, name: printable(o.name), vlanid: 0, custom: [], vcpus };
}

/**
 * The summary of a `<domain>`, whole or reduced. It stays within the limits for what hosts tell each other,
 * whoever defined the domain.
 */
export function summarise(domain: XmlElement, metadata: Metadata): DomainSummary {
  const asked = (name: string) => integer(attribute(metadata.asked, name));
  const vlanid = asked("defaultvlan") ?? vlanId(domain) ?? asked("vlanid") ?? 0;
  return {
    uuid: trimmedText(child(domain, "uuid")),
    name: shownName(domain),
    vlanid: vlanid <= VLAN_MAX ? vlanid : 0,
    custom: metadata.custom.slice(0, CUSTOM_FIELDS_MAX).map(({ name, value }) => ({
      name: cut(name, CUSTOM_NAME_MAX),
      value: cut(value, CUSTOM_VALUE_MAX),
    })),
    vcpus: Math.min(INT16_MAX, integer(trimmedText(child(domain, "vcpu"))) ?? 1),
  };
}

/** The name of a VM as lists show it. @param domain the whole `<domain>`, or only its title and name */
export function shownName(domain: XmlElement): string {
  return printable(child(domain, "title")?.text || trimmedText(child(domain, "name")));
}

/** Makes a name suitable for a list. */
function printable(name: string): string {
  return cut(name, SHOWN_NAME_MAX).replace(UNPRINTABLE, "\ufffd");
}

/** Cuts a text to at most `max` code points. */
function cut(text: string, max: number): string {
  return text.length <= max ? text : [...text.slice(0, 2 * max)].slice(0, max).join("");
}

/** The first VLAN tag of the first interface that has one. */
function vlanId(domain: XmlElement): number | undefined {
  const tags = children(child(domain, "devices"), "interface").map((entry) => descend(entry, "vlan", "tag"));
  return integer(attribute(tags.find((tag) => tag !== undefined), "id"));
}
