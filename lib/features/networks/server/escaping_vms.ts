// SPDX-License-Identifier: GPL-2.0-or-later
import { showDomain } from "../../../domain_xml/show.ts";
import { openNics, UNFILTERED_FIELD } from "../../../model/definition/unfiltered_nics.ts";
import { VirtxError } from "../../../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../../../model/message.ts";
import { tagsIn } from "../../../model/vm.ts";
import { byName } from "../../../std/by_name.ts";
import { listed } from "../../../std/listed.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";
import type { TaggedGroup } from "./membership.ts";
import type { HostNetworksOptions } from "./options.ts";

/**
 * Refuses tags by which a group would newly select VMs with NICs that it cannot filter. It reads the
 * registry, so that the VMs of hosts that are down count too.
 * @throws VirtxError conflict
 */
export async function requireFilterable(
  { inventory, monitor, search }: Pick<HostNetworksOptions, "inventory" | "monitor" | "search">,
  { name, tags }: TaggedGroup,
  formerTags: readonly string[],
  cannot: MessageLike,
): Promise<void> {
  if (tags.every((tag) => formerTags.includes(tag))) return;
  const joining = new Set(
    [...inventory.vms()].filter(({ custom }) => {
      const own = tagsIn(custom);
      return own.some((tag) => tags.includes(tag)) && !own.some((tag) => formerTags.includes(tag));
    }).map(({ uuid }) => uuid),
  );
  if (joining.size === 0) return;
  const definitions = new Map<string, string | undefined>();
  for await (const { vm, xml } of search(`firewall ${name}`, (vm) => joining.has(vm))) {
    definitions.set(vm, xml);
  }
  for (const { uuid, xml } of monitor.domains()) if (xml) definitions.set(uuid, xml);
  const escaping = [...joining].flatMap((vm) => {
    const xml = definitions.get(vm);
    const def = xml ? showDomain(vm, xml).def : undefined;
    return def ? openNics(def).map((net) => ({ vm, name: def.name, bridge: net.name })) : [];
  }).sort(byName);
  const [first] = escaping;
  if (first === undefined) return;
  const nics = new Set(escaping.map(({ name, bridge }) => `${quoteIfNeeded(name)} on ${bridge}`));
  const adoption = msg`[virtx network adopt ${mention.vm(first.name, first.vm)}]`;
  const acceptance = msg`the custom field ${safe(UNFILTERED_FIELD)}=${first.bridge}`;
  const remedy = msg`move each VM to a managed network, as with ${adoption}, or give it ${acceptance}`;
  throw new VirtxError(
    "conflict",
    msg`${cannot}: it cannot filter the NICs of ${listed([...nics])}; ${remedy}`,
  );
}
