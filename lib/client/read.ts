// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { normaliseVmdef } from "../model/definition/normalise.ts";
import { Fields, FLAG, LIST, NUMBER, OBJECT, type Shape, TEXT } from "../std/fields.ts";
import { mapValues } from "../std/map_values.ts";
import type { AnswerOf, Route } from "./routes.ts";
import { ANSWERS, SHAPES, type Shapes } from "./shapes.gen.ts";
import { IF_MISSING, IF_UNKNOWN } from "./versions.ts";

/**
 * Checks JSON against a schema of the API, and drops unknown fields. The server may be another version or no
 * virtxd at all, so a field of the wrong type is an error here instead of an "undefined" in the output.
 * @throws VirtxError unavailable
 */
export function readAs<Name extends keyof Shapes>(name: Name, value: unknown): Shapes[Name] {
  return readerOf(name)(value, name) as Shapes[Name];
}

/** The same for the answer of a route. */
export function readAnswer<R extends Route>(route: R, body: unknown): AnswerOf<R> {
  return readerOf(ANSWERS[route] ?? "unknown")(body, `${route}, body`) as AnswerOf<R>;
}

/** For the few objects that have no schema, such as some events. */
export function fieldsOf(value: unknown, what: string): Fields {
  return new Fields(
    value,
    what,
    (at, field, expected) => unexpected(field ? `${at}, ${field}` : at, expected),
  );
}

/** @param at the place of the value, for the error message */
type Reader = (value: unknown, at: string) => unknown;

const readers = new Map<string, Reader>([
  ["string", (value, at) => checked(TEXT, value, at)],
  ["number", (value, at) => checked(NUMBER, value, at)],
  ["boolean", (value, at) => checked(FLAG, value, at)],
  ["unknown", (value) => value],
  ["Vmdef", readVmdef],
]);

function readerOf(shape: string): Reader {
  return readers.getOrInsertComputed(shape, newReader);
}

/** @param shape a name with any of the suffixes `?` (optional), `|null`, `[]` (list) and `{}` (map) */
function newReader(shape: string): Reader {
  const [, inner, suffix] = /^(.+)(\?|\|null|\[\]|\{\})$/.exec(shape) ?? [];
  if (inner === undefined) return namedReader(shape as keyof Shapes);
  const read = readerOf(inner);
  switch (suffix) {
    case "?":
      return (value, at) => value === undefined ? value : read(value, at);
    case "|null":
      return (value, at) => value === null ? value : read(value, at);
    case "[]":
      return (value, at) => checked(LIST, value, at).map((item, index) => read(item, `${at}[${index}]`));
    default:
      return (value, at) => mapValues(checked(OBJECT, value, at), (item, key) => read(item, `${at}.${key}`));
  }
}

function namedReader(name: keyof Shapes): Reader {
  const shape = SHAPES[name] ?? "unknown";
  const read = typeof shape === "string" ? readerOf(shape) : objectReader(shape, Object(IF_MISSING[name]));
  const adapt = IF_UNKNOWN[name] as ((sent: unknown) => unknown) | undefined;
  return adapt ? (value, at) => adapt(read(value, at)) : read;
}

function objectReader(shape: Readonly<Record<string, string>>, defaults: object): Reader {
  const fields = Object.entries(shape)
    .map(([name, shape]) => ({ name, read: readerOf(shape), fallback: Reflect.get(defaults, name) }));
  return (value, at) => {
    const sent = checked(OBJECT, value, at);
    const known: Record<string, unknown> = {};
    for (const { name, read, fallback } of fields) {
      let field = sent[name];
      if (field === undefined) field = typeof fallback === "function" ? fallback(sent) : fallback;
      known[name] = read(field, `${at}.${name}`);
    }
    return known;
  };
}

/** Not checked in detail: a server with definitions of another shape would refuse ours as well. */
function readVmdef(value: unknown, at: string): unknown {
  const def = checked(OBJECT, value, at);
  checked(OBJECT, def.osdisk, `${at}.osdisk`);
  try {
    return normaliseVmdef(def);
  } catch {
    return unexpected(at, "a VM definition");
  }
}

function checked<T>({ read, expected }: Shape<T>, value: unknown, at: string): T {
  return read(value) ?? unexpected(at, expected);
}

function unexpected(at: string, expected: string): never {
  throw new VirtxError(
    "unavailable",
    `The server's answer is not as expected: ${at} is not ${expected}. Is it another version, or not virtxd at all?`,
  );
}

/** An answer whose optional fields have the given defaults. */
export type Filled<T, Defaults> =
  & Omit<T, keyof Defaults>
  & { readonly [K in keyof Defaults & keyof T]: NonNullable<T[K]> | Defaults[K] };

export function filled<T extends object, Defaults extends Record<string, unknown>>(
  answer: T,
  defaults: Defaults,
): Filled<T, Defaults> {
  const present = mapValues(defaults, (fallback, name) => Reflect.get(answer, name) ?? fallback);
  return { ...answer, ...present } as Filled<T, Defaults>;
}
