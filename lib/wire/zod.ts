// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Zod, with the documentation of schemas for the OpenAPI document. Import it as a namespace, here and from
 * "zod": then the bundler leaves out what is unused, such as messages in 50 languages.
 */
import { extendZodWithOpenApi } from "@asteasolutions/zod-to-openapi";
import * as z from "zod";

// Adds the method `openapi` to every schema. It needs nothing but this class.
extendZodWithOpenApi({ ZodType: z.ZodType } as typeof z);

export * from "zod";

// The bundler only orders chunks by the bindings that they use. These make schemas wait for the call above.
export const array: typeof z.array = z.array;
export const boolean: typeof z.boolean = z.boolean;
export const int: typeof z.int = z.int;
export const object: typeof z.object = z.object;
export const strictObject: typeof z.strictObject = z.strictObject;
export const string: typeof z.string = z.string;

/** The immutable type of a schema's values. */
export type DataOf<S extends z.ZodType> = Immutable<z.output<S>>;

type Immutable<T> = T extends object ? { readonly [K in keyof T]: Immutable<T[K]> } : T;
