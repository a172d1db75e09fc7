// SPDX-License-Identifier: GPL-2.0-or-later
/** The type that a value must have, and how to read it. */
export interface Shape<T> {
  /** Completes "must be …": "a number". */
  readonly expected: string;
  /** Returns undefined if the value is something else. */
  readonly read: (value: unknown) => T | undefined;
}

export function shape<T>(expected: string, read: Shape<T>["read"]): Shape<T> {
  return { expected, read };
}

export const TEXT = shape("text", (value) => typeof value === "string" ? value : undefined);
export const NUMBER = shape("a number", (value) => typeof value === "number" ? value : undefined);
export const FLAG = shape("true or false", (value) => typeof value === "boolean" ? value : undefined);

/** A list. Programs in Go send null for an empty one. */
export const LIST = shape<readonly unknown[]>(
  "a list",
  (value) => value === null ? [] : Array.isArray(value) ? value : undefined,
);

export const TEXTS = shape<readonly string[]>(
  "a list of texts",
  (value) => Array.isArray(value) && value.every((item) => typeof item === "string") ? value : undefined,
);

/** An object with its fields by name. */
export const OBJECT = shape<Readonly<Record<string, unknown>>>(
  "an object",
  (value) => typeof value === "object" && value !== null && !Array.isArray(value) ? { ...value } : undefined,
);

/**
 * Called for a value of the wrong type. Throws an error, or returns undefined.
 * @param what the object: "the list of VMs"
 * @param field undefined if `what` itself is wrong
 * @param expected see {@link Shape}
 */
export type Refuse<R extends undefined> = (what: string, field: string | undefined, expected: string) => R;

/**
 * An object from outside, read field by field. Unknown fields are ignored, because a later version may have
 * added them. This is for code that the client loads; the daemon's own code uses zod. Even zod/mini would add
 * 12 ms to every command, because the bundle has one copy of zod's core, with all that the daemon uses.
 */
export class Fields<R extends undefined = never> {
  readonly #fields: Readonly<Record<string, unknown>>;
  readonly #what: string;
  readonly #refuse: Refuse<R>;

  constructor(value: unknown, what: string, refuse: Refuse<R>) {
    this.#what = what;
    this.#refuse = refuse;
    this.#fields = OBJECT.read(value) ?? refuse(what, undefined, OBJECT.expected) ?? {};
  }

  get<T>(name: string, { expected, read }: Shape<T>): T | R {
    return read(this.#fields[name]) ?? this.#refuse(this.#what, name, expected);
  }

  text(name: string): string | R {
    return this.get(name, TEXT);
  }

  number(name: string): number | R {
    return this.get(name, NUMBER);
  }

  flag(name: string): boolean | R {
    return this.get(name, FLAG);
  }

  texts(name: string): readonly string[] | R {
    return this.get(name, TEXTS);
  }

  object(name: string): Fields<R> {
    return new Fields(this.#fields[name], `${this.#what}, ${name}`, this.#refuse);
  }

  /** A list of objects. */
  list(name: string): readonly Fields<R>[] {
    const items = this.get(name, LIST) ?? [];
    return items.map((item, at) => new Fields(item, `${this.#what}, ${name}[${at}]`, this.#refuse));
  }

  /** The unchecked value. */
  raw(name: string): unknown {
    return this.#fields[name];
  }
}

/** An object in which every field is optional. A field of the wrong type counts as missing. */
export function looseFields(value: unknown): Fields<undefined> {
  return new Fields(value, "", () => undefined);
}
