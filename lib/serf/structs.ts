// SPDX-License-Identifier: GPL-2.0-or-later
/** Schemas for Go's values as the agent sends them. Each description completes "is not …" in messages. */
import * as z from "zod";
import { VirtxError } from "../model/error.ts";

/**
 * Makes the reader of a struct. It ignores unknown fields, and throws VirtxError `invalid`.
 * @param what what the value should be, for error messages
 */
export function structReader<Shape extends Record<string, z.ZodType>>(
  what: string,
  shape: Shape,
): (value: unknown) => z.output<z.ZodObject<Shape>> {
  const schema = z.object(shape);
  return (value) => {
    if (!(value instanceof Map)) throw new VirtxError("invalid", `${what} that is not a map`);
    const result = schema.safeParse(Object.fromEntries(value));
    if (result.success) return result.data;
    const field = String(result.error.issues[0]?.path[0]);
    throw new VirtxError("invalid", `${what} whose ${field} is not ${shape[field]?.description}`);
  };
}

const Bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

/** Text. Bytes are read as UTF-8, because agents may send a string as either type. */
export const STRING: z.ZodType<string> = z
  .union([z.string(), Bytes.transform((bytes) => new TextDecoder().decode(bytes))]).describe("text");

/** A list. Go sends nil for an empty slice or map, so nil counts as empty here and below. */
export const ITEMS: z.ZodType<readonly unknown[]> = z.array(z.unknown()).nullish()
  .transform((items) => items ?? []).describe("a list");

export const BYTES: z.ZodType<Uint8Array> = Bytes.nullish()
  .transform((bytes) => bytes ?? new Uint8Array()).describe("bytes");

/** Numbers from 2^53 on are approximate. */
export const INTEGER: z.ZodType<number> = z.number().nonnegative().refine(Number.isInteger)
  .describe("a non-negative integer");

/** A map whose keys are strings. It is not an object, because a key from outside could be `__proto__`. */
export function mapOf<T>(description: string, item: z.ZodType<T>): z.ZodType<ReadonlyMap<string, T>> {
  return z.map(STRING, item).nullish().transform((map) => map ?? new Map<string, T>()).describe(description);
}

export const STRINGS: z.ZodType<ReadonlyMap<string, string>> = mapOf("a map from text to text", STRING);
