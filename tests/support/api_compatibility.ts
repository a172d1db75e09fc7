// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type Content,
  type OpenApiDocument,
  operationsOf,
  type PlacedOperation,
  resolved,
  type Schema,
} from "../../lib/api/docs/openapi.ts";

/** Who may call more, in this order. */
const ROLES = ["public", "viewer", "operator", "admin", "peer"];

/** Something that a program could rely on, and no longer can. */
interface Break {
  readonly text: string;
  /** Whether the earlier document had announced it. */
  readonly wasDeprecated: boolean;
}

/**
 * What a document breaks for programs that were written for a release. Nothing may go or become stricter
 * unless both of the last two releases have marked it as deprecated.
 * @param releases their documents, the latest first
 */
export function brokenPromises(now: OpenApiDocument, releases: readonly OpenApiDocument[]): string[] {
  const [last = [], before = []] = releases.map((release) => [...new Comparison(release, now).breaks()]);
  const wasAnnounced = ({ text, wasDeprecated }: Break) =>
    wasDeprecated && before.some((earlier) => earlier.text === text && earlier.wasDeprecated);
  return last.filter((found) => !wasAnnounced(found)).map(({ text }) => text);
}

class Comparison {
  readonly #old: OpenApiDocument;
  readonly #now: OpenApiDocument;

  constructor(old: OpenApiDocument, now: OpenApiDocument) {
    this.#old = old;
    this.#now = now;
  }

  *breaks(): Generator<Break> {
    const present = new Map(operationsOf(this.#now).map((operation) => [operation.operationId, operation]));
    for (const old of operationsOf(this.#old)) {
      const now = present.get(old.operationId);
      if (now?.method === old.method && now.path === old.path) yield* this.#operation(old, now);
      else yield gone(`${old.operationId} (${old.method} ${old.path})`, old);
    }
    // Generated clients name their types after the schemas.
    for (const [name, schema] of Object.entries(this.#old.components.schemas)) {
      if (!this.#now.components.schemas[name]) yield gone(`schema ${name}`, schema);
    }
  }

  *#operation(old: PlacedOperation, now: PlacedOperation): Generator<Break> {
    const id = old.operationId;
    const access = now["x-virtx-access"];
    const before = old["x-virtx-access"];
    if (ROLES.indexOf(access) > ROLES.indexOf(before)) yield changed(`${id} needs ${access}`);
    for (const parameter of old.parameters ?? []) {
      const place = `${id} parameter ${parameter.name}`;
      const same = now.parameters?.find((other) =>
        other.name === parameter.name && other.in === parameter.in
      );
      if (same) yield* this.#schema(place, asText(parameter.schema), asText(same.schema), "request");
      else yield gone(place, parameter);
    }
    for (const { name, required } of now.parameters ?? []) {
      const was = old.parameters?.find((other) => other.name === name)?.required;
      if (required && !was) yield changed(`${id} parameter ${name} is required`);
    }
    if (now.requestBody?.required && !old.requestBody?.required) yield changed(`${id} body is required`);
    yield* this.#content(`${id} body`, old.requestBody?.content, now.requestBody?.content, "request");
    for (const [status, answer] of Object.entries(old.responses)) {
      const same = now.responses[status] ?? now.responses[`${status[0]}XX`];
      // It breaks nothing if a failure no longer happens.
      if (same === undefined && status < "400") yield changed(`${id} ${status} is gone`);
      if (same === undefined) continue;
      for (const [name, header] of Object.entries(answer.headers ?? {})) {
        if (!same.headers?.[name]) yield gone(`${id} ${status} header ${name}`, header);
      }
      yield* this.#content(`${id} ${status}`, answer.content, same.content, "answer");
    }
  }

  *#content(place: string, old: Content | undefined, now: Content | undefined, way: Way): Generator<Break> {
    for (const [type, { schema }] of Object.entries(old ?? {})) {
      const same = now?.[type];
      if (same) yield* this.#schema(place, schema, same.schema, way);
      else yield changed(`${place} as ${type} is gone`);
    }
  }

  *#schema(place: string, oldGiven: Schema, nowGiven: Schema, way: Way): Generator<Break> {
    const [old, now] = [resolved(this.#old, oldGiven), resolved(this.#now, nowGiven)];
    // The server must take all that was sent, and send only what was taken.
    const [sent, taken] = way === "request" ? [old, now] : [now, old];
    if (taken.type !== undefined && ![sent.type].flat().every((type) => [taken.type].flat().includes(type))) {
      return yield changed(`${place} has the type ${now.type} instead of ${old.type}`);
    }
    if (way === "request") yield* stricter(place, old, now);
    for (const name of taken.required ?? []) {
      if (sent.required?.includes(name) || !now.properties?.[name]) continue;
      yield changed(`${place}.${name} ${way === "request" ? "is required" : "may be missing"}`);
    }
    for (const [name, field] of Object.entries(old.properties ?? {})) {
      const same = now.properties?.[name];
      if (same) yield* this.#schema(`${place}.${name}`, field, same, way);
      else yield gone(`${place}.${name}`, resolved(this.#old, field));
    }
    if (old.items && now.items) yield* this.#schema(`${place}[]`, old.items, now.items, way);
    yield* renamed(place, old, now);
  }
}

type Way = "request" | "answer";

/** Patterns are not compared, because nobody can tell from two of them which one allows more. */
function* stricter(place: string, old: Schema, now: Schema): Generator<Break> {
  for (const limit of ["maximum", "maxLength", "maxItems"] as const) {
    if ((now[limit] ?? Infinity) < (old[limit] ?? Infinity)) {
      yield changed(`${place} has the ${limit} ${now[limit]}`);
    }
  }
  for (const limit of ["minimum", "minLength", "minItems"] as const) {
    if ((now[limit] ?? -Infinity) > (old[limit] ?? -Infinity)) {
      yield changed(`${place} has the ${limit} ${now[limit]}`);
    }
  }
  if (now.enum && !old.enum) yield changed(`${place} only takes ${now.enum.join(", ")}`);
  for (const value of old.enum ?? []) {
    if (now.enum && !now.enum.includes(value)) yield changed(`${place} no longer takes ${value}`);
  }
}

/** Numbers keep their meaning, and codes of errors their names. */
function* renamed(place: string, old: Schema, now: Schema): Generator<Break> {
  for (const [at, name] of (old["x-enum-varnames"] ?? []).entries()) {
    const value = now.enum?.[now["x-enum-varnames"]?.indexOf(name) ?? -1];
    if (value !== old.enum?.[at]) yield changed(`${place} no longer has ${name} as ${old.enum?.[at]}`);
  }
  for (const { value } of old["x-extensible-enum"] ?? []) {
    if (!now["x-extensible-enum"]?.some((other) => other.value === value)) {
      yield changed(`${place} ${value} is gone`);
    }
  }
}

/** In a URL, a boolean is one of two texts. */
function asText(schema: Schema): Schema {
  return schema.type === "boolean" ? { type: "string", enum: ["true", "false"] } : schema;
}

function gone(place: string, old: { readonly deprecated?: boolean }): Break {
  return { text: `${place} is gone`, wasDeprecated: old.deprecated === true };
}

function changed(text: string): Break {
  return { text, wasDeprecated: false };
}
