// SPDX-License-Identifier: GPL-2.0-or-later
import { BatchRequests } from "../../../api/batches/requests.ts";
import { sharesOfHosts, visibleVms } from "../../../api/visible_vms.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { integer } from "../../../api/schema/queries.ts";
import { respondJson } from "../../../http/respond.ts";
import { maySee } from "../../../model/access/principal.ts";
import type { SearchResult } from "../../../model/api.gen.ts";
import { int32, text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import {
  byRelevance,
  match,
  SEARCH_FIELDS,
  SEARCH_KINDS,
  type Searchable,
  vmTexts,
} from "../model/matching.ts";
import { isAddressLike, QUERY_MAX, type SearchWord, wordsOfQuery } from "../model/words.ts";
import type { HostSearch } from "../server/host_search.ts";
import { searchableObjects } from "../server/objects.ts";

const DEFAULT_LIMIT = 50;

const Query = z.strictObject({
  q: text("Words that must all occur, in any case").max(QUERY_MAX).regex(/\S/, "must have a word"),
});

const ResultSchema = z.object({
  kind: z.enum(SEARCH_KINDS).openapi({ description: "What it is" }),
  name: text("Its name"),
  uuid: Uuid.optional().openapi({ description: "That of a VM or host. For a snapshot: that of its VM" }),
  trash: text("For a deleted VM: its entry in the trash. Without one, it only has backups").optional(),
  field: z.enum(SEARCH_FIELDS).openapi({
    description: "What matches best. id: a UUID, a MAC address or a path",
  }),
  text: text("That field, or the part of it around the match"),
  rank: int32("How well it matches; 0 is best"),
}).openapi("SearchResult");

const ShareSchema = z.object({ items: z.array(ResultSchema) }).openapi("HostSearchResults");

const ResultsSchema = z.object({
  items: z.array(ResultSchema),
  total: int32("How many match, without the limit"),
  missing: z.array(
    z.object({
      what: text("What could not be searched"),
      reason: text("Why"),
      host: Uuid.optional().openapi({
        description: "The host whose VMs are only found by name, tags and UUID",
      }),
    }).openapi("UnsearchedPart"),
  ),
}).openapi("SearchResults");

export function addSearchOperations(api: RouteContext, search: HostSearch): void {
  const { endpoints, inventory } = api;
  const ownShare = async (
    words: readonly SearchWord[],
  ): Promise<{ readonly items: readonly SearchResult[] }> => ({
    items: await search.find(words, words.some(isAddressLike) ? await api.vms.addresses() : []),
  });

  endpoints.add({
    id: "Search",
    access: "viewer",
    method: "get",
    path: "/search",
    tag: "Service",
    summary: "Search VMs and other objects",
    description:
      "Finds VMs by name, tag, note, address, network, MAC address, disk and UUID, and all other " +
      "objects that have a name. Addresses are compared by value. Only what the user may list is searched.",
    query: Query.extend({ limit: integer(`The most results; by default ${DEFAULT_LIMIT}`, 1, 10_000) }),
    isFiltered: true,
    answers: { 200: { description: "The best first", schema: ResultsSchema } },
  }, async ({ query: { q, limit = DEFAULT_LIMIT }, exchange: { principal, connection }, request }) => {
    const words = wordsOfQuery(q);
    const vms = visibleVms(api, principal);
    const requests = new BatchRequests(
      api.inNameOf({ principal, client: connection.client() }, { expectsRefusals: true }),
      request.signal,
    );
    const [ofHosts, listed] = await Promise.all([
      sharesOfHosts(api, vms.values(), {
        path: (host) => `/hosts/${host}/search?${new URLSearchParams({ q })}`,
        own: () => ownShare(words),
        parse: (answer) => ShareSchema.safeParse(answer).data,
        signal: request.signal,
      }),
      searchableObjects(requests, { text: q, words }),
    ]);
    const known: readonly Searchable[] = [
      ...[...vms.values()].filter(({ host }) => !ofHosts.shares.has(host))
        .map((vm): Searchable => ({ kind: "vm", name: vm.name, uuid: vm.uuid, texts: vmTexts(vm) })),
      ...[...inventory.hosts()].filter(({ uuid }) => maySee(principal, uuid))
        .map(({ uuid, def }): Searchable => ({ kind: "host", name: def.name, uuid, texts: [["id", uuid]] })),
      ...listed.objects,
    ];
    const found = [
      ...[...ofHosts.shares.values()].flatMap(({ items }) => items.filter(({ kind }) => kind === "vm")),
      ...known.flatMap((object) => match(object, words) ?? []),
    ].filter(({ kind, uuid = "" }) => kind !== "vm" || vms.has(uuid));
    const items = withoutRepeats(found.sort(byRelevance));
    const unasked = ofHosts.missing.map(({ host, name, reason }) => ({
      host,
      what: `the notes, addresses and networks of the VMs on host "${name}"`,
      reason,
    }));
    return respondJson(200, {
      items: items.slice(0, limit),
      total: items.length,
      missing: [...unasked, ...listed.missing],
    });
  });

  endpoints.add({
    id: "HostSearch",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}/search",
    tag: "Hosts",
    summary: "Search the VMs of a host",
    description: "The host's share of Search.",
    query: Query,
    at: ({ uuid }) => uuid,
    answers: { 200: { description: "In no order", schema: ShareSchema } },
    failures: ["not_found", "unavailable", "unreachable", "timeout"],
  }, async ({ query }) => respondJson(200, await ownShare(wordsOfQuery(query.q))));
}

/** Keeps the first result for each object. */
function withoutRepeats(results: readonly SearchResult[]): readonly SearchResult[] {
  const objects = Map.groupBy(results, ({ kind, name, uuid = name }) => `${kind} ${uuid}`);
  return [...objects.values()].flatMap((same) => same.slice(0, 1));
}
