// SPDX-License-Identifier: GPL-2.0-or-later
/** Fields whose values are keywords that scripts compare. */
const KEYWORD = /\.(state|hoststate|op|role|class)$|^\$\.(status|code)$/;
/** Fields whose content depends on the machine's hardware, load or file systems, the time or the version. */
const VOLATILE =
  /\.(obstacles|warnings|flaws|conditions|versions|points|bottlenecks)$|\.facts\.(devices|disks|nics|unknown)$/;
/** Fields that only exist if the guest has done I/O in the last sample. */
const TRANSIENT = /\.(read|write)latency$/;
/** Marks parts of a message, and may vanish when that is reworded. */
const WORDING = /_fields\.undeclared$/;
const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

/**
 * What a program can rely on in an output, as a sorted list of facts: paths and types for JSON, names and
 * labels for metrics, and the positions of the columns for a table. Prose has none. A later output is
 * compatible if it has all of these facts.
 */
export function shapeOf(output: string): string[] {
  return [...new Set(factsOf(output))].sort();
}

function factsOf(output: string): Iterable<string> {
  if (output.startsWith("# HELP")) return metricFacts(output);
  const [heading = ""] = output.split("\n");
  if (/^[A-Z][A-Z /%]+ {2}[A-Z /%]+$/.test(heading)) {
    return heading.trim().split(/ {2,}/).map((name, at) => `column ${at + 1}: ${name}`);
  }
  try {
    return jsonFacts(JSON.parse(output), "$");
  } catch {
    return [];
  }
}

function* jsonFacts(value: unknown, path: string): Generator<string> {
  if (TRANSIENT.test(path) || WORDING.test(path)) return;
  yield path; // all that a null promises
  if (value === null) return;
  yield `${path}: ${Array.isArray(value) ? "array" : typeof value}`;
  if (VOLATILE.test(path)) return;
  if (Array.isArray(value)) { for (const item of value) yield* jsonFacts(item, `${path}[]`); }
  else if (typeof value === "object") {
    for (const [key, field] of Object.entries(value)) {
      yield* jsonFacts(field, `${path}.${key.replace(UUID, "*")}`);
    }
  } else if (KEYWORD.test(path)) yield `${path} = ${value}`;
}

function* metricFacts(text: string): Generator<string> {
  for (const [, name, type] of text.matchAll(/^# TYPE (\S+) (\S+)$/gm)) yield `${name}: ${type}`;
  for (const [, name, labels = ""] of text.matchAll(/^(\w+)\{(.*)\} /gm)) {
    for (const [, label] of labels.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)) yield `${name}{${label}}`;
  }
}

/** The values of an earlier JSON output that a later one lacks or has changed. It may have more fields. */
export function lostValues(old: unknown, now: unknown, path = "$"): string[] {
  if (typeof old !== "object" || old === null || typeof now !== "object" || now === null) {
    return old === now ? [] : [`${path} is ${JSON.stringify(now)} instead of ${JSON.stringify(old)}`];
  }
  return Object.entries(old).flatMap(([key, value]) =>
    lostValues(value, Reflect.get(now, key), `${path}.${key}`)
  );
}
