// SPDX-License-Identifier: GPL-2.0-or-later
import { readTree } from "../../../../domain_xml/copies/snapshots.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { named } from "../../../../model/storage/snapshot_tree.ts";
import { listed } from "../../../../std/listed.ts";
import type { Site } from "../common/site.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/** What of the VM itself does not move to its remote. */
export async function lossesAtSource({ hypervisor }: Site, vm: string): Promise<readonly string[]> {
  const xml = await hypervisor.definition(vm);
  const names = ifReadable(() => named(readTree(xml)))?.map(({ name }) => name) ?? [];
  return names.length === 0 ? [] : [`its snapshots stay behind (${listed(names.map(quoteIfNeeded))})`];
}
