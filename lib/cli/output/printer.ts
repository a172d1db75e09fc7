// SPDX-License-Identifier: GPL-2.0-or-later
import { type Format, isForPeople } from "./format.ts";
import { sanitize, sanitizeLines } from "./sanitize.ts";
import { type Column, renderTable } from "./table.ts";
import type { Terminal } from "./terminal.ts";
import { type Measure, measureFor } from "./width.ts";

/** How items of one kind are printed. */
export interface View<T> {
  readonly columns: readonly Column<T>[];
  /** For -o name. */
  readonly name: (item: T) => string;
  /**
   * Data for -o json, yaml and template, with words instead of codes. The fields are stable between versions.
   */
  readonly record: (item: T) => Readonly<Record<string, unknown>>;
}

/** Prints the results of a command in the requested format. */
export class Printer {
  /** @param compatHeadings the columns of lists under --compat */
  constructor(
    readonly terminal: Terminal,
    readonly format: Format,
    readonly headers: boolean,
    readonly compatHeadings?: readonly string[],
  ) {}

  /** Prints a list. */
  async list<T>(view: View<T>, items: readonly T[]): Promise<void> {
    const columns = view.columns.filter(({ heading }) => this.compatHeadings?.includes(heading) ?? true);
    if (isForPeople(this.format)) this.terminal.write(await this.table({ columns }, items));
    else await this.#data(view, items, items.map(view.record));
  }

  /** Prints one item. For people the caller formats it. */
  async one<T>(
    view: Omit<View<T>, "columns">,
    item: T,
    asText: (item: T) => string | Promise<string>,
  ): Promise<void> {
    if (isForPeople(this.format)) this.terminal.write(await asText(item));
    else await this.#data(view, [item], view.record(item));
  }

  /**
   * A table as text.
   * @param indent by how many columns the caller will indent it
   */
  async table<T>({ columns }: Pick<View<T>, "columns">, items: readonly T[], indent = 0): Promise<string> {
    const shown = columns.filter(({ wide }) => !wide || this.format.kind === "wide");
    return this.#render(shown, items, await measureFor(this.#texts(shown, items)), indent);
  }

  /**
   * The lines of a table. Unlike {@link table} it does not have to wait.
   * @param measure must be able to measure any text; see measureAll
   */
  lines<T>({ columns }: Pick<View<T>, "columns">, items: readonly T[], measure: Measure): readonly string[] {
    const shown = columns.filter(({ wide }) => !wide || this.format.kind === "wide");
    return this.#render(shown, items, measure, 1).split("\n").slice(0, -1);
  }

  #render<T>(shown: readonly Column<T>[], items: readonly T[], measure: Measure, indent: number): string {
    return renderTable(shown, items, {
      headers: this.headers,
      width: this.format.kind === "wide" ? undefined : this.#width(indent),
      colours: this.terminal.colours,
      measure,
      shown: (text) => this.terminal.shown(text),
    });
  }

  #width(indent: number): number | undefined {
    const { columns } = this.terminal;
    return columns === undefined ? undefined : columns - indent;
  }

  *#texts<T>(columns: readonly Column<T>[], items: readonly T[]): Generator<string> {
    for (const item of items) for (const { text } of columns) yield text(item);
  }

  async #data<T>(view: Pick<View<T>, "name" | "record">, items: readonly T[], data: unknown): Promise<void> {
    const { format } = this;
    if (format.kind === "json") this.terminal.data(`${jsonText(data)}\n`);
    else if (format.kind === "yaml") {
      const { yamlText } = await import("./yaml.ts");
      this.terminal.data(this.#safe(yamlText(data)));
    } else if (format.kind === "template") {
      const { fillTemplate } = await import("./template.ts");
      for (const item of items) {
        const text = fillTemplate(format.template, view.record(item));
        this.terminal.data(this.#safe(/\n$/.test(text) ? text : `${text}\n`));
      }
    } else for (const item of items) this.terminal.data(`${sanitize(view.name(item))}\n`);
  }

  /** Sanitizes a text if it goes to a terminal. Programs get it as it is. */
  #safe(text: string): string {
    return this.terminal.isTerminal ? sanitizeLines(text) : text;
  }
}

/** JSON in which characters that can affect a terminal are escaped, too. It means the same. */
export function jsonText(data: unknown): string {
  return escaped(JSON.stringify(data, undefined, 2));
}

/** The same on one line. */
export function jsonLine(data: unknown): string {
  return escaped(JSON.stringify(data));
}

function escaped(json: string): string {
  return json.replace(
    /[\x7f-\x9f\u2028\u2029\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u206f\ufeff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
