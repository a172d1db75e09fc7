// SPDX-License-Identifier: GPL-2.0-or-later
/** What a query matches, and in which order the results come. Pure. */
import type { SearchResult } from "../../../model/api.gen.ts";
import { Subnet } from "../../../model/definition/subnet.ts";
import { shownTag } from "../../../model/secret_values.ts";
import { isTag, tagsIn, type Vmdef } from "../../../model/vm.ts";
import type { SearchWord } from "./words.ts";

/** In the order of results that match equally well. */
export const SEARCH_KINDS = [
  "vm",
  "host",
  "network",
  "firewall",
  "backup_job",
  "snapshot_job",
  "image",
  "deleted_vm",
  "snapshot",
  "pool",
  "backup_target",
  "vault",
  "remote",
  "address_set",
  "port_forward",
  "user",
  "team",
  "token",
  "secret",
  "preset",
  "notification_target",
] as const;

/** A host of the previous release rejects the results of other hosts if they have any other field. */
export const SEARCH_FIELDS = ["name", "tag", "address", "network", "note", "selector", "id"] as const;

/** How much of a long text is shown on each side of a match. */
const CONTEXT = 40;
/** Shorter words are part of too many UUIDs and MAC addresses. */
const ID_MIN = 6;

export type SearchText = readonly [field: SearchResult["field"], text: string];

/** An object with all that it can be found by. Its name counts without being listed. */
export interface Searchable extends Pick<SearchResult, "kind" | "name" | "uuid" | "trash"> {
  readonly texts: readonly SearchText[];
}

/** A VM's tags as name=value, and its UUID. Secrets are left out, since a host does not know who searches. */
export function vmTexts(
  { uuid, custom }: { readonly uuid: string } & Pick<Vmdef, "custom">,
): readonly SearchText[] {
  const tags = tagsIn(custom.filter(isTag).map(shownTag));
  return [...tags.map((tag): SearchText => ["tag", tag]), ["id", uuid]];
}

/** Undefined unless each word is in one of the object's texts. The result shows the best of those. */
export function match(
  { texts, ...object }: Searchable,
  words: readonly SearchWord[],
): SearchResult | undefined {
  let best: { readonly text: SearchText; readonly word: string; readonly rank: number } | undefined;
  for (const word of words) {
    let isFound = false;
    for (const text of [["name", object.name] as const, ...texts]) {
      const rank = rankOf(text, word);
      if (rank === undefined) continue;
      isFound = true;
      if (best === undefined || rank < best.rank) best = { text, word: word.text, rank };
    }
    if (!isFound) return undefined;
  }
  return best && { ...object, field: best.text[0], text: excerpt(best.text[1], best.word), rank: best.rank };
}

export function byRelevance(a: SearchResult, b: SearchResult): number {
  return a.rank - b.rank || SEARCH_KINDS.indexOf(a.kind) - SEARCH_KINDS.indexOf(b.kind) ||
    Number(a.name > b.name) - Number(a.name < b.name);
}

/** The whole name, a whole value, the start of the name, a part of it, and last any other text. */
function rankOf([field, text]: SearchText, { text: word, addresses, mac }: SearchWord): number | undefined {
  const lower = text.toLowerCase();
  const own = addresses && field === "address" ? Subnet.parse(lower) : undefined;
  if (own && addresses?.overlaps(own)) return own.size === addresses.size ? 1 : 4;
  if (mac && field === "id" && lower.includes(mac)) return lower === mac ? 1 : 4;
  // Nearly every word is a part of some path.
  if (field === "id" && lower.includes("/") && !word.includes("/")) return undefined;
  if (!lower.includes(word) || field === "id" && word.length < ID_MIN) return undefined;
  if (field === "name") return lower === word ? 0 : lower.startsWith(word) ? 2 : 3;
  return lower === word || lower.endsWith(`=${word}`) ? 1 : 4;
}

function excerpt(text: string, word: string): string {
  const at = Math.max(0, text.toLowerCase().indexOf(word));
  const start = Math.max(0, at - CONTEXT);
  const end = at + word.length + CONTEXT;
  const part = text.slice(start, end).toWellFormed().replaceAll(/\s+/g, " ");
  return `${start > 0 ? "…" : ""}${part}${end < text.length ? "…" : ""}`;
}
