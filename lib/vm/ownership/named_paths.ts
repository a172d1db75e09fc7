// SPDX-License-Identifier: GPL-2.0-or-later
import { heldDisks } from "../../domain_xml/writable_disks.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";

/** These parts of a definition may mention files that its VM no longer has. */
const PROSE = /<(metadata|description|title)>[^]*?<\/\1>/g;
const POOL_PATH = /\/vms\/ds\/[^'"<>,]+/g;

/** A definition's disks, and all else that it has in a file pool, such as a kernel or a QEMU argument. */
export function pathsIn(xml: string): readonly string[] {
  const disks = ifReadable(() => heldDisks(xml, "any")) ?? [];
  return [
    ...new Set([...disks, ...Object.keys(retainedIn(xml)), ...xml.replace(PROSE, "").match(POOL_PATH) ?? []]),
  ];
}
