// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "./zod.ts";
import { INT16_MAX, INT32_MAX } from "../model/limits.ts";
import { isUuid } from "../model/uuid.ts";

/**
 * Building blocks of schemas. The types are those of protocol.md §1. The most common ones use Zod's own
 * metadata, since `openapi` makes a copy with methods of its own, which costs time at each start.
 */

/** The pattern of {@link isUuid}. */
const UUID_PATTERN = "^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$";

/** Requests may have upper case as well. */
const UUID_ANY_CASE = UUID_PATTERN.replaceAll("a-f", "a-fA-F");

/** The message for an invalid UUID. */
export const UUID_RULE = "must be a UUID";

/** Accepts upper case (RFC 9562 §4) and converts it to lower case. */
export const Uuid = z.string().toLowerCase().refine(isUuid, UUID_RULE).openapi({
  format: "uuid",
  pattern: UUID_ANY_CASE,
  description: "A UUID (RFC 9562); answers have it in lower case",
  example: "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11",
});

/** The UUID of a wanted host, or empty for any host. */
export function hostWish(description: string) {
  return z.string().toLowerCase().refine(
    (text) => text === "" || isUuid(text),
    "must be the UUID of a host, or empty",
  )
    .default("")
    .openapi({ pattern: `^$|${UUID_ANY_CASE}`, description });
}

/** By their limits. Each takes several kilobytes, and most fields have the same limits. */
const INTEGERS = new Map<string, z.ZodInt>();

function integers(minimum: number, maximum?: number): z.ZodInt {
  return INTEGERS.getOrInsertComputed(`${minimum} ${maximum}`, () => {
    const from = z.int().min(minimum);
    return maximum === undefined ? from : from.max(maximum);
  });
}

export function int16(description: string, maximum: number = INT16_MAX, minimum = 0) {
  return integers(minimum, maximum).meta({ format: "int16", description });
}

export function int32(description: string, maximum: number = INT32_MAX, minimum = 0) {
  return integers(minimum, maximum).meta({ format: "int32", description });
}

/** int64 of protocol.md §1. JavaScript is exact up to 2^53. */
export function int64(description: string) {
  return integers(0).meta({ format: "int64", description });
}

export function timestamp(description: string) {
  return int64(`${description}, UTC milliseconds since the epoch; 0: unknown`);
}

export function text(description: string) {
  return z.string().register(z.globalRegistry, { description });
}

export function flag(description: string) {
  return z.boolean().register(z.globalRegistry, { description });
}

/**
 * An enumeration of the model, which is an integer in JSON: `runstate: 4`. The description lists the names.
 */
export function enumeration<E extends Readonly<Record<string, number>>>(
  name: string,
  about: string,
  values: E,
) {
  const numbers = Object.values(values) as E[keyof E][];
  const meanings = Object.entries(values).map(([word, value]) => `${value} ${word}`).join(", ");
  return z.literal(numbers).openapi(name, {
    type: "integer",
    format: "int16",
    enum: numbers,
    "x-enum-varnames": Object.keys(values),
    description: `${about}: ${meanings}`,
  });
}

/** An array in a request. It can be missing or null, since Go writes an empty slice as null. */
export function list<S extends z.ZodType>(item: S, maximum: number, description: string) {
  return z.array(item).max(maximum).nullish().transform((items) => items ?? []).openapi({ description });
}
