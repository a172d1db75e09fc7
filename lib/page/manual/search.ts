// SPDX-License-Identifier: GPL-2.0-or-later
import MiniSearch, { type SearchOptions, type SearchResult } from "minisearch";
import type { ManualSection } from "../../model/manual_section.ts";
import { type Concept, conceptsOf, toTerm, WORD } from "./vocabulary.ts";

/** A section of the manual that matches a query. */
export interface SearchHit {
  readonly url: string;
  /** The page's title, followed by the section's heading if it has one. */
  readonly title: string;
  /** The text around the first match. Every second part, starting with the second, is a matching word. */
  readonly excerpt: readonly string[];
}

interface Match {
  readonly score: number;
  readonly terms: readonly string[];
}

/** By the index of the section. */
type Matches = ReadonlyMap<number, Match>;

/** Bounds the time for a pasted log. */
const CONCEPTS_MAX = 16;
/** A word of this length may be the beginning of a longer one. */
const PREFIX_MIN = 4;
/** How much a word counts for a section if only another section of its page has it. */
const ELSEWHERE_ON_PAGE = 0.25;

/** Pages that mention nearly everything. They rank below the page that explains the subject. */
const SECONDARY_PAGES = /^(internals\/|reference\/(cli|engine-defects|uninstall)|changelog|upgrade)/;
const SECONDARY_WEIGHT = 0.3;

/** Every section of a page matches its title, so one page could otherwise fill the list. */
const MAX_HITS_PER_PAGE = 3;
const EXCERPT_LENGTH = 150;
const EXCERPT_LEAD = 40;

/** Full-text search in the manual. It runs in the browser, so it needs no service. */
export class ManualSearch {
  readonly #sections: readonly ManualSection[];
  readonly #index = new MiniSearch({
    fields: ["page", "heading", "topics", "text"],
    tokenize: (text) => text.match(WORD) ?? [],
    processTerm: toTerm,
  });

  private constructor(sections: readonly ManualSection[]) {
    this.#sections = sections;
  }

  /** Builds the index in small batches, so that typing stays responsive. */
  static async of(sections: readonly ManualSection[]): Promise<ManualSearch> {
    const search = new ManualSearch(sections);
    await search.#index.addAllAsync(sections.map((section, id) => ({ ...section, id })), { chunkSize: 100 });
    return search;
  }

  /** Downloads the manual's text from this host, and indexes it. */
  static async load(): Promise<ManualSearch> {
    const response = await fetch("/manual/search.json");
    if (!response.ok) throw new Error(`Cannot load the manual: the host answered with ${response.status}`);
    return await ManualSearch.of(await response.json());
  }

  /** The sections that have the most of the query's words, above all of its rare ones, best first. */
  find(query: string, limit: number): readonly SearchHit[] {
    const matches = conceptsOf(query).slice(0, CONCEPTS_MAX).map((concept) => this.#match(concept));
    const results = this.#rank(matches.filter(({ size }) => size > 0));
    const hits: SearchHit[] = [];
    const hitsByPage = new Map<string, number>();
    for (const { id, terms } of results) {
      const section = this.#sections[id];
      if (section === undefined || hits.length === limit) break;
      const count = hitsByPage.get(section.page) ?? 0;
      if (count === MAX_HITS_PER_PAGE) continue;
      hitsByPage.set(section.page, count + 1);
      hits.push({
        url: `/manual/${section.path}`,
        title: section.heading === "" ? section.page : `${section.page} › ${section.heading}`,
        excerpt: excerptOf(section.text || section.topics, new Set(terms)),
      });
    }
    return hits;
  }

  /** A word that the manual does not have may be a typing error. */
  #match({ typed, synonyms }: Concept): Matches {
    const search = (text: string, options?: SearchOptions): readonly SearchResult[] =>
      this.#index.search(text, { combineWith: "AND", boost: { page: 2, heading: 3, topics: 3 }, ...options });
    const exact = [
      ...search(typed, { prefix: (term) => term.length >= PREFIX_MIN }),
      ...synonyms.flatMap((synonym) => search(synonym)),
    ];
    const results = exact.length > 0 ? exact : search(typed, { fuzzy: (term) => term.length >= 5 && 0.25 });
    const matches = new Map<number, Match>();
    for (const { id, score, terms, queryTerms } of results) {
      // MiniSearch adds up the scores of a phrase's words, and multiplies that by their number.
      const mean = score / queryTerms.length ** 2;
      const known = matches.get(id) ?? { score: 0, terms: [] };
      matches.set(id, { score: Math.max(known.score, mean), terms: [...known.terms, ...terms] });
    }
    return matches;
  }

  /** @param all the matches of each concept */
  #rank(all: readonly Matches[]): readonly (Match & { readonly id: number })[] {
    const pageOf = (id: number): string => this.#sections[id]?.page ?? "";
    const concepts = all.map((matches) => {
      const inPages = new Map<string, number>();
      for (const [id, { score }] of matches) {
        inPages.set(pageOf(id), Math.max(score, inPages.get(pageOf(id)) ?? 0));
      }
      return { matches, inPages };
    });
    const ids = new Set(all.flatMap((matches) => [...matches.keys()]));
    return Array.from(ids, (id) => {
      const scores = concepts.map(({ matches, inPages }) =>
        Math.max(matches.get(id)?.score ?? 0, ELSEWHERE_ON_PAGE * (inPages.get(pageOf(id)) ?? 0))
      );
      const weight = SECONDARY_PAGES.test(this.#sections[id]?.path ?? "") ? SECONDARY_WEIGHT : 1;
      // With the roots, several words that match go before one that matches very well.
      const score = weight * scores.reduce((sum, one) => sum + Math.sqrt(one), 0) ** 2;
      return { id, score, terms: all.flatMap((matches) => matches.get(id)?.terms ?? []) };
    }).sort((a, b) => b.score - a.score);
  }
}

function excerptOf(text: string, terms: ReadonlySet<string>): readonly string[] {
  const matches = [...text.matchAll(WORD)].filter(([word]) => terms.has(toTerm(word) ?? ""));
  const start = text.lastIndexOf(" ", (matches[0]?.index ?? 0) - EXCERPT_LEAD) + 1;
  const nextSpace = text.indexOf(" ", start + EXCERPT_LENGTH);
  const end = nextSpace === -1 ? text.length : nextSpace;
  const parts: string[] = [];
  let position = start;
  for (const { 0: word, index } of matches.filter(({ index }) => index < end)) {
    parts.push(text.slice(position, index), word);
    position = index + word.length;
  }
  parts.push(text.slice(position, end) + (end < text.length ? " …" : ""));
  if (start > 0) parts[0] = `… ${parts[0]}`;
  return parts;
}
