// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { Page } from "../../cluster/inventory/search.ts";
import type { Clock } from "../../std/clock.ts";
import { JSON_TYPE, respond, respondEmpty } from "../../http/respond.ts";
import { ListBody } from "./list_body.ts";

/** How many complete bodies are cached, and how large they may be together, in bytes. */
const BODIES_MAX = 8;
const BODIES_MAX_BYTES = 8 * 1024 * 1024;
/** How old the parts that {@link ListSource.complete} adds may be. */
const COMPLETION_MS = 5_000;
/** The longest query string, with the view, whose body is cached. */
const QUERY_MAX = 256;

/** A list as {@link ListAnswers} needs it. */
export interface ListSource<Query, Entry extends { readonly uuid: string }> {
  /** The path of the list, for the link to the next page. */
  readonly path: string;
  /** A number that grows whenever an answer may change. */
  readonly version: () => number;
  /**
   * A number that grows whenever the parts that {@link complete} adds have changed and must be shown at once.
   */
  readonly completionVersion: () => number;
  readonly search: (query: Query) => Page<Entry>;
  /** The JSON of an item without what {@link complete} adds. */
  readonly render: (entry: Entry, query: Query) => string;
  /** Adds the parts that can change while the entry stays the same. They may be some seconds old. */
  readonly complete: (item: string, entry: Entry, query: Query) => string;
  /**
   * Whether the query changes how an item looks. Otherwise its JSON is cached as long as its entry lives.
   */
  readonly isSpecial?: (entry: Entry, query: Query) => boolean;
}

interface Body<Entry extends { readonly uuid: string }> {
  readonly version: number;
  /** When its oldest item was completed. */
  readonly completedMs: number;
  readonly list: ListBody<Entry>;
  readonly next: string | undefined;
}

/**
 * Answers a list operation with pages and entity tags, from a cache where possible. The inventory replaces
 * entries instead of changing them. So the JSON of each entry is made only once, and a new body copies from
 * the previous one what has not changed.
 */
export class ListAnswers<Query, Entry extends { readonly uuid: string }> {
  readonly #source: ListSource<Query, Entry>;
  readonly #clock: Clock;
  readonly #rendered = new WeakMap<Entry, string>();
  /** By view and query string, least recently used first. */
  readonly #bodies = new Map<string, Body<Entry>>();
  /** The {@link ListSource.completionVersion} of the cached bodies. */
  #completionVersion = 0;
  /** Part of each entity tag, since versions restart with the process. */
  readonly #epoch = crypto.randomUUID().slice(0, 8);

  constructor(source: ListSource<Query, Entry>, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /**
   * Returns the page that a query selects, or 304 if the client has it already (RFC 9110 §13.1.2).
   * @param view the same text for all users who see the same entries
   */
  answer(request: Request, query: Query, view = ""): Response {
    const version = this.#source.version();
    const seen = view && `-${createHash("sha256").update(view).digest("hex").slice(0, 16)}`;
    // Weak (RFC 9110 §8.8.3), since what `complete` adds may differ.
    const etag = `W/"${this.#epoch}-${version.toString(36)}${seen}"`;
    const response = matches(request.headers.get("if-none-match"), etag)
      ? respondEmpty(304)
      : this.#respond(request.url, query, version, view);
    response.headers.set("etag", etag);
    response.headers.set("cache-control", "no-cache");
    return response;
  }

  /**
   * Returns a page whose items have something that must be asked for. It is not cached.
   * @param ask gets the entries, and returns what makes the additional fields of each
   */
  async answerWith(
    request: Request,
    query: Query,
    ask: (entries: readonly Entry[]) => Promise<(entry: Entry) => object>,
  ): Promise<Response> {
    const { search, render, complete } = this.#source;
    const { items, next } = search(query);
    const fieldsOf = await ask(items);
    const list = new ListBody(items, tailOf(next), (entry) => {
      const more = JSON.stringify(fieldsOf(entry)).slice(1, -1);
      return complete(render(entry, query) + (more && `,${more}`), entry, query);
    });
    return this.#page(request.url, list, next);
  }

  #respond(url: string, query: Query, version: number, view: string): Response {
    const { list, next } = this.#body(`${view}?${queryOf(url)}`, query, version);
    return this.#page(url, list, next);
  }

  #page(url: string, list: ListBody<Entry>, next: string | undefined): Response {
    const response = respond(200, list.bytes, JSON_TYPE);
    if (next !== undefined) {
      const parameters = new URLSearchParams(queryOf(url));
      parameters.set("cursor", next);
      response.headers.set("link", `<${this.#source.path}?${parameters}>; rel="next"`);
    }
    return response;
  }

  #body(key: string, query: Query, version: number): Body<Entry> {
    const now = this.#clock();
    this.#dropOutdated(now);
    const before = this.#bodies.get(key);
    this.#bodies.delete(key);
    if (before?.version === version) {
      this.#bodies.set(key, before);
      return before;
    }
    const body = this.#make(query, version, now, before);
    this.#keep(key, body);
    return body;
  }

  /** @param before an earlier answer to the same query */
  #make(query: Query, version: number, now: number, before: Body<Entry> | undefined): Body<Entry> {
    const { search, complete, isSpecial } = this.#source;
    const { items, next } = search(query);
    const render = (entry: Entry): string =>
      isSpecial?.(entry, query) ? this.#source.render(entry, query) : this.#renderOnce(entry, query);
    const list = new ListBody(
      items,
      tailOf(next),
      (entry) => complete(render(entry), entry, query),
      before?.list,
    );
    return { version, completedMs: before?.completedMs ?? now, list, next };
  }

  readonly #renderOnce = (entry: Entry, query: Query): string => {
    const known = this.#rendered.get(entry);
    if (known !== undefined) return known;
    const json = this.#source.render(entry, query);
    this.#rendered.set(entry, json);
    return json;
  };

  /** Removes the bodies whose items have to be completed anew. */
  #dropOutdated(now: number): void {
    const completionVersion = this.#source.completionVersion();
    for (const [key, { completedMs }] of this.#bodies) {
      if (completionVersion !== this.#completionVersion || Math.abs(now - completedMs) >= COMPLETION_MS) {
        this.#bodies.delete(key);
      }
    }
    this.#completionVersion = completionVersion;
  }

  /** Caches a body as the one used last. Removes those used least recently if there are too many. */
  #keep(key: string, body: Body<Entry>): void {
    if (key.length > QUERY_MAX || body.list.bytes.length > BODIES_MAX_BYTES) return;
    this.#bodies.set(key, body);
    let bytes = 0;
    for (const { list } of this.#bodies.values()) bytes += list.bytes.length;
    for (const [oldest, { list }] of this.#bodies) {
      if (this.#bodies.size <= BODIES_MAX && bytes <= BODIES_MAX_BYTES) break;
      this.#bodies.delete(oldest);
      bytes -= list.bytes.length;
    }
  }
}

function queryOf(url: string): string {
  const mark = url.indexOf("?");
  return mark < 0 ? "" : url.slice(mark + 1);
}

/** The JSON after the last item. */
function tailOf(next: string | undefined): string {
  return next === undefined ? "]}" : `],"next":${JSON.stringify(next)}}`;
}

/** Whether If-None-Match names the tag, by weak comparison (RFC 9110 §8.8.3.2). */
function matches(header: string | null, etag: string): boolean {
  if (header === null) return false;
  return header.split(",").some((tag) => {
    const bare = tag.trim();
    return bare === "*" || bare === etag || `W/${bare}` === etag;
  });
}
