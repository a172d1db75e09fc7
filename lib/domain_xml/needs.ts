// SPDX-License-Identifier: GPL-2.0-or-later
import { canonicalCpus } from "../model/cpu_list.ts";
import { NEEDS_MAX, needsIn, SNAPSHOTS_NEED } from "../model/needs.ts";
import { threadPins } from "./cpu_tuning.ts";
import { ifReadable } from "./if_readable.ts";
import { metadataEntry, WORK_NAMESPACES } from "./metadata.ts";
import { parseDomain } from "./parse.ts";
import { readXml } from "./read.ts";

/** The needs of a definition (model/needs.ts), with the pins of other tools. None if it cannot be read. */
export function needsInXml(xml: string): readonly string[] {
  return ifReadable(() => {
    const domain = readXml(xml, "domain", "kept");
    const { def } = parseDomain(domain);
    const pins = new Set([...def.cpu_pin ? [def.cpu_pin] : [], ...threadPins(domain)]);
    const needs = needsIn({ ...def, cpu_pin: canonicalCpus([...pins].join()) });
    const hasSnapshots = metadataEntry(domain, WORK_NAMESPACES.snapshots) !== undefined;
    return hasSnapshots ? [SNAPSHOTS_NEED, ...needs].slice(0, NEEDS_MAX) : needs;
  }) ?? [];
}
