// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type OpenApiDocument, operationsOf, type Schema } from "../../api/docs/openapi.ts";
import { Method } from "./prose.tsx";
import { SHAPE_PREFIX } from "./shapes.tsx";

const SHAPES = "Schemas";

/** A line of the table of contents. */
interface Entry {
  /** The fragment that shows it. */
  readonly place: string;
  readonly group: string;
  readonly title: string;
  readonly method?: string;
  /** In lower case, the texts by which it is found: what names it, and what else it mentions. */
  readonly names: string;
  readonly more: string;
}

function entriesOf(api: OpenApiDocument): readonly Entry[] {
  const operations = operationsOf(api).map((
    { operationId, tags, summary, method, path, description = "", parameters = [] },
  ) => ({
    place: operationId,
    group: tags[0] ?? "",
    title: summary,
    method,
    names: `${method} ${path} ${operationId} ${summary}`.toLowerCase(),
    more: `${description} ${parameters.map(({ name }) => name)}`.toLowerCase(),
  }));
  const shapes = Object.entries(api.components.schemas).map(([name, shape]) => ({
    place: SHAPE_PREFIX + name,
    group: SHAPES,
    title: name,
    names: name.toLowerCase(),
    more: String(termsOf(shape)).toLowerCase(),
  }));
  return [...operations, ...shapes];
}

function termsOf(shape: Schema): readonly string[] {
  const codes = shape["x-extensible-enum"]?.map(({ value }) => value);
  return codes ?? shape["x-enum-varnames"] ?? Object.keys(shape.properties ?? {});
}

/** The entries that have all words. Those that are named so come first. */
function found(entries: readonly Entry[], search: string): readonly Entry[] {
  const words = search.toLowerCase().split(/\s+/);
  const has = (text: string) => words.every((word) => text.includes(word));
  return [
    ...entries.filter(({ names }) => has(names)),
    ...entries.filter(({ names, more }) => !has(names) && has(`${names} ${more}`)),
  ];
}

/** All operations by their groups, and the shapes, with a search. The key / leads to it. */
export function Contents({ api, place }: { readonly api: OpenApiDocument; readonly place: string }) {
  const entries = useMemo(() => entriesOf(api), [api]);
  const [search, setSearch] = useState("");
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    addEventListener("keydown", (event) => {
      if (event.key !== "/" || (event.target instanceof Element && event.target.matches("input, textarea"))) {
        return;
      }
      event.preventDefault();
      input.current?.select();
    });
    document.querySelector("nav [aria-current]")?.scrollIntoView({ block: "nearest" });
  }, []);
  const matches = search.trim() === "" ? undefined : found(entries, search);
  const current = entries.find((entry) => entry.place === place);
  const links = (some: readonly Entry[]) => (
    <ul>
      {some.map((entry) => (
        <li key={entry.place}>
          <a href={`#${entry.place}`} aria-current={entry === current ? "page" : undefined}>
            {entry.method ? <Method method={entry.method} /> : <span class="method">shape</span>}{" "}
            {entry.title}
          </a>
        </li>
      ))}
    </ul>
  );
  return (
    <nav aria-label="Operations and schemas">
      <input
        ref={input}
        type="search"
        aria-label="Search"
        placeholder="Search operations, fields, errors"
        value={search}
        onInput={({ currentTarget }) => setSearch(currentTarget.value)}
        onKeyDown={({ key }) => key === "Enter" && matches?.[0] && (location.hash = matches[0].place)}
      />
      <p role="status" class="hint">{matches && `${matches.length} found`}</p>
      {matches
        ? links(matches)
        : [...api.tags?.map(({ name }) => name) ?? [], SHAPES].map((group) => (
          <details key={group} open={group === current?.group}>
            <summary>{group}</summary>
            {links(entries.filter((entry) => entry.group === group))}
          </details>
        ))}
    </nav>
  );
}
