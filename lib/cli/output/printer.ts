// SPDX-License-Identifier: GPL-2.0-or-later
import { EffectLog } from "./effect_log.ts";
import { type Format, isDocument, isForPeople } from "./format.ts";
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

/** What a change was about: a name for -o name, and more fields for programs. */
type Subject = { readonly name: string } & Readonly<Record<string, unknown>>;

/**
 * Prints the results of a command in the requested format. People get them at once. For programs they are
 * collected, and {@link finish} prints them as one document.
 */
export class Printer {
  readonly effects: EffectLog = new EffectLog();
  readonly #items: { readonly name: string; readonly record: unknown }[] = [];
  /** What was reported so far. `written`: standard output has its content already. */
  #shape: "nothing" | "list" | "object" | "written" = "nothing";

  constructor(
    readonly terminal: Terminal,
    readonly format: Format,
    readonly headers: boolean,
    readonly quiet = false,
  ) {}

  /** Prints a list. For programs, several lists become one. */
  async list<T>(view: View<T>, items: readonly T[]): Promise<void> {
    if (isForPeople(this.format)) this.terminal.write(await this.table(view, items));
    else this.collect(view, items);
  }

  /** Prints one item. For people the caller formats it. */
  async one<T>(
    view: Omit<View<T>, "columns">,
    item: T,
    asText: (item: T) => string | Promise<string>,
  ): Promise<void> {
    if (isForPeople(this.format)) this.terminal.write(await asText(item));
    else {
      const isOnly = this.#shape === "nothing";
      this.collect(view, [item]);
      if (isOnly) this.#shape = "object";
    }
  }

  /** Reports items to programs only. The caller tells people in its own words. */
  collect<T>(view: Omit<View<T>, "columns">, items: readonly T[]): void {
    if (isForPeople(this.format)) return;
    if (this.#shape === "written") throw new TypeError("the command has printed its result already");
    this.#shape = "list";
    for (const item of items) this.#items.push({ name: view.name(item), record: view.record(item) });
  }

  /**
   * Reports a completed change, with the same basic fields as a change of a VM.
   * @param line for people, unless --quiet was given: "web1: deleted"
   */
  done({ name, ...fields }: Subject, line?: string): void {
    if (line !== undefined && isForPeople(this.format) && !this.quiet) this.terminal.line(sanitize(line));
    const result = line?.startsWith(`${name}: `) ? line.slice(name.length + 2) : line ?? "done";
    const effects = this.effects.actual.items;
    const basics = { name, state: "completed", result, operation: null, error: null };
    const record = { ...basics, ...effects.length > 0 && { effects }, ...fields };
    this.collect({ name: () => name, record: () => record }, [record]);
  }

  /** Prints a result that is a text, such as a log. JSON and YAML have it in the field `text`. */
  async text(text: string): Promise<void> {
    if (isDocument(this.format)) await this.one({ name: String, record: () => ({ text }) }, text, String);
    else this.raw().write(text);
  }

  /** Returns a function that prints each event at once: as text, a JSON line, or an entry of a YAML list. */
  async stream(): Promise<(record: () => unknown, line: () => string) => void> {
    const yaml = this.format.kind === "yaml" ? await import("./yaml.ts") : undefined;
    if (!yaml) this.raw(); // no event, no line
    return (record, line) => {
      const out = this.raw();
      if (yaml) out.write(this.#safe(yaml.yamlText([record()])));
      else if (this.format.kind === "json") out.write(`${jsonLine(record())}\n`);
      else out.line(line());
      out.throwIfClosed();
    };
  }

  /** Takes over standard output for data with a format of its own, such as a definition or a console. */
  raw(): Terminal {
    this.#shape = "written";
    return this.terminal;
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

  #render<T>(columns: readonly Column<T>[], items: readonly T[], measure: Measure, indent: number): string {
    return renderTable(columns, items, {
      headers: this.headers,
      width: this.format.kind === "wide" ? undefined : this.#width(indent),
      colours: this.terminal.colours,
      measure,
    });
  }

  #width(indent: number): number | undefined {
    const { columns } = this.terminal;
    return columns === undefined ? undefined : columns - indent;
  }

  *#texts<T>(columns: readonly Column<T>[], items: readonly T[]): Generator<string> {
    for (const item of items) for (const { text } of columns) yield text(item);
  }

  /**
   * Prints what was collected. Only the first call prints.
   * @param succeeded a command that succeeded without results prints an empty list, a failed one nothing
   */
  async finish(succeeded: boolean): Promise<void> {
    const [format, shape, items] = [this.format, this.#shape, this.#items];
    this.#shape = "written";
    if (shape === "written" || (shape === "nothing" && !succeeded)) return;
    const data = shape === "object" ? items[0]?.record : items.map(({ record }) => record);
    if (format.kind === "json") this.terminal.write(`${jsonText(data)}\n`);
    else if (format.kind === "yaml") {
      const { yamlText } = await import("./yaml.ts");
      this.terminal.write(this.#safe(yamlText(data)));
    } else if (format.kind === "csv") {
      const { csvText } = await import("./csv.ts");
      this.terminal.write(this.#safe(csvText(items.map(({ record }) => record), this.headers)));
    } else if (format.kind === "template") {
      const { fillTemplate } = await import("./template.ts");
      for (const item of items) {
        const text = fillTemplate(format.template, item.record);
        this.terminal.write(this.#safe(/\n$/.test(text) ? text : `${text}\n`));
      }
    } else for (const item of items) this.terminal.write(`${sanitize(item.name)}\n`);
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
function jsonLine(data: unknown): string {
  return escaped(JSON.stringify(data));
}

function escaped(json: string): string {
  return json.replace(
    /[\x7f-\x9f\u2028\u2029\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u206f\ufeff]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
