// SPDX-License-Identifier: GPL-2.0-or-later
import { START_FIELDS } from "../../model/definition/start_order.ts";
import { BACKUP_FIELDS } from "../../model/storage/backup.ts";
import type { Issues } from "../../model/rules.ts";
import { didYouMean } from "../../model/suggest.ts";
import { type Enumeration, valueOf, wordsOf } from "../../model/words.ts";
import { FLAG, LIST, OBJECT, type Shape, shape, TEXT } from "../../std/fields.ts";
import { formatSize, parseSize } from "../output/units.ts";
import type { Naming } from "./names.ts";
import { WHOLE } from "./syntax.ts";

const MAX_KEY_LENGTH = 64;

const COUNT = shape("a whole number", (value) => Number.isSafeInteger(value) ? Number(value) : undefined);

/**
 * A value in a user's definition, with its name there. The methods that read it return undefined if the value
 * has another type, and add that to the issues.
 */
export class Field {
  readonly value: unknown;
  /** `disks[0].size`, or `--memory`. */
  readonly name: string;
  readonly naming: Naming = () => this.name;
  readonly #issues: Issues;

  constructor(issues: Issues, name: string, value: unknown) {
    this.#issues = issues;
    this.name = name;
    this.value = value;
  }

  /** Adds an issue. */
  refuse(problem: string): undefined {
    this.#issues.add(this.name || WHOLE, problem);
  }

  #read<T>({ expected, read }: Shape<T>, hint = ""): T | undefined {
    return read(this.value) ?? this.refuse(`must be ${expected}, not ${kindOf(this.value)}${hint}`);
  }

  /** Whether it or a field below it has an issue. */
  get faulty(): boolean {
    return this.#issues.found.some(({ field }) => field === this.name || field.startsWith(this.child("")));
  }

  text(): string | undefined {
    const isBare = typeof this.value === "number" || typeof this.value === "boolean";
    return this.#read(TEXT, isBare ? ": put it in quotes" : "");
  }

  flag(): boolean | undefined {
    return this.#read(FLAG);
  }

  /** A whole number. The rules of the model check its range. */
  count(): number | undefined {
    return this.#read(COUNT);
  }

  /** A size within these bounds, all in MiB. A number without a unit is MiB, too. */
  size(min: number, max: number): number | undefined {
    const { value } = this;
    const reading = typeof value === "string" ? parseSize(value) : { mib: Number(value) };
    if (typeof value !== "string" && typeof value !== "number") {
      return this.refuse(`must be a size such as 512MiB or 16GiB, not ${kindOf(value)}`);
    }
    if ("problem" in reading) return this.refuse(reading.problem);
    if (!Number.isInteger(reading.mib)) return this.refuse("must be a whole number of MiB");
    if (reading.mib >= min && reading.mib <= max) return reading.mib;
    return this.refuse(`must be from ${formatSize(min)} to ${formatSize(max)}`);
  }

  /** A value of an enumeration: its word, or its number in the API. */
  word<T extends number>(enumeration: Enumeration<T>): T | undefined {
    const { value } = this;
    const meant = typeof value === "string"
      ? valueOf(enumeration, value)
      : Object.values(enumeration).find((candidate) => candidate === value);
    if (meant !== undefined) return meant;
    const words = wordsOf(enumeration);
    const hint = typeof value === "string" ? didYouMean(value, words) : "";
    return this.refuse(`must be ${words.slice(0, -1).join(", ")} or ${words.at(-1)}${hint}`);
  }

  /** The items of a list. */
  items(): readonly Field[] | undefined {
    return this.#read(LIST)
      ?.map((value, index) => new Field(this.#issues, `${this.name}[${index}]`, value));
  }

  get isTable(): boolean {
    return OBJECT.read(this.value) !== undefined && !(this.value instanceof Date);
  }

  /** The keys and values of a table, in their order. */
  entries(): readonly (readonly [key: string, field: Field])[] {
    return Object.entries(this.value ?? {}).map((
      [key, value],
    ) => [key, new Field(this.#issues, this.child(key), value)]);
  }

  /**
   * A table with these keys only. They can have other spellings, but a table cannot use two of them at once.
   *
   * @param hint the allowed types, for the issue if it is no table
   */
  table<K extends string>(spellings: Spellings<K>, hint: string): Table<K> | undefined {
    if (!this.isTable) return this.refuse(`must be ${hint}, not ${kindOf(this.value)}`);
    return new Table(this, this.#issues, spellings);
  }

  /** The name of the field with this key. Long keys are cut, because they may be hostile. */
  child(key: string): string {
    const separator = this.name === "" ? "" : this.name.startsWith("-") ? " " : ".";
    return this.name + separator + key.slice(0, MAX_KEY_LENGTH);
  }
}

/** The keys of a table, each with its other spellings. */
export type Spellings<K extends string> = Readonly<Record<K, readonly string[]>>;

/** Flags that users try as keys of a VM's file, each with an example of its custom field. */
const AS_CUSTOM_FIELDS: ReadonlyMap<string, string> = new Map([
  ["tags", "env: prod"],
  ["tag", "env: prod"],
  ["autostart", `${START_FIELDS.autostart}: "yes"`],
  ["start_order", `${START_FIELDS.order}: "10"`],
  ["start_delay", `${START_FIELDS.delay}: "30"`],
  ["backup_every", `${BACKUP_FIELDS.every}: 1d`],
  ["backup_keep", `${BACKUP_FIELDS.keep}: "7"`],
]);

/** A table of known keys. */
export class Table<K extends string> {
  readonly #field: Field;
  readonly #spellings: Spellings<K>;
  readonly #issues: Issues;
  readonly #found = new Map<K, { readonly spelling: string; readonly field: Field }>();

  constructor(field: Field, issues: Issues, spellings: Spellings<K>) {
    this.#field = field;
    this.#spellings = spellings;
    this.#issues = issues;
    for (const [spelling, value] of field.entries()) this.#take(spelling, value);
  }

  #take(spelling: string, field: Field): void {
    const key = this.#meant(spelling);
    if (key === undefined) {
      const candidates = this.#keys().flatMap((key) => [key, ...this.#spellings[key]]);
      const custom = candidates.includes("custom") && AS_CUSTOM_FIELDS.get(spelling.replaceAll("-", "_"));
      if (custom) return field.refuse(`is a custom field in a file; write custom: {${custom}}`);
      return field.refuse(`is not known${didYouMean(spelling, candidates)}`);
    }
    if (!this.#found.has(key)) this.#found.set(key, { spelling, field });
    else field.refuse(`means the same as ${this.name(key)}: use only one of them`);
  }

  /** The field with this key, or undefined if it is missing or null, which YAML and Go have for nothing. */
  get(key: K): Field | undefined {
    const field = this.#found.get(key)?.field;
    return field?.value === null ? undefined : field;
  }

  /** The spelling of the key that the user chose, or undefined if it is missing. */
  spelling(key: K): string | undefined {
    return this.#found.get(key)?.spelling;
  }

  /** The name of a field in the user's spelling, or in ours if it is missing. Accepts all spellings. */
  name(spelling: string): string {
    const key = this.#meant(spelling);
    return key === undefined ? this.#field.name : this.#found.get(key)?.field.name ?? this.#field.child(key);
  }

  /** The same, or the name of the table without a key. */
  readonly naming: Naming = (key) => key === undefined ? this.#field.name : this.name(key);

  /** Adds the issue that a field is missing. */
  missing(key: K): undefined {
    this.#issues.add(this.name(key), "is required");
  }

  #keys(): readonly K[] {
    return Object.keys(this.#spellings) as K[];
  }

  #meant(spelling: string): K | undefined {
    return this.#keys().find((key) => key === spelling || this.#spellings[key].includes(spelling));
  }
}

function kindOf(value: unknown): string {
  if (value === null || value === undefined) return "nothing";
  if (Array.isArray(value)) return "a list";
  if (value instanceof Date) return "a date";
  if (typeof value === "object") return "a table";
  if (typeof value === "string") return "text";
  return typeof value === "number" ? `the number ${value}` : String(value);
}
