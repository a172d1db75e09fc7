// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The part of OpenAPI 3.1 that the document of this API uses. The page of the documentation reads it as well.
 */

/** A JSON Schema. */
export interface Schema {
  readonly $ref?: string;
  readonly allOf?: readonly Schema[];
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly description?: string;
  readonly deprecated?: boolean;
  readonly example?: unknown;
  readonly default?: unknown;
  readonly enum?: readonly unknown[];
  /** The name of each number in `enum`. Generators make constants of them. */
  readonly "x-enum-varnames"?: readonly string[];
  /** The known values of a text to which later versions add more. */
  readonly "x-extensible-enum"?: readonly { readonly value: string; readonly description: string }[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
}

/** A header of an answer. */
export interface Header {
  readonly description?: string;
  readonly required?: boolean;
  readonly deprecated?: boolean;
  readonly schema: Schema;
}

/** A parameter of a request. */
export interface Parameter extends Header {
  readonly name: string;
  readonly in: "path" | "query" | "header";
}

/** Bodies by their media type. */
export type Content = Readonly<Record<string, { readonly schema: Schema; readonly example?: unknown }>>;

/** An answer with one status. */
export interface ResponseObject {
  readonly description: string;
  readonly headers?: Readonly<Record<string, Header>>;
  readonly content?: Content;
}

/** What one method does at one path. */
export interface OperationObject {
  readonly operationId: string;
  readonly "x-virtx-access": string;
  readonly tags: readonly string[];
  readonly summary: string;
  readonly description?: string;
  readonly deprecated?: boolean;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly required?: boolean; readonly content: Content };
  readonly responses: Readonly<Record<string, ResponseObject>>;
}

/** The whole document. */
export interface OpenApiDocument {
  readonly openapi: string;
  readonly info: { readonly title: string; readonly version: string; readonly description: string };
  readonly tags?: readonly { readonly name: string; readonly description: string }[];
  /** By path and method. */
  readonly paths: Readonly<Record<string, Readonly<Record<string, OperationObject>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** An operation with its place in the document. */
export interface PlacedOperation extends OperationObject {
  readonly path: string;
  /** In upper case. */
  readonly method: string;
}

const SHAPES = "#/components/schemas/";

/** The reference to a named shape. */
export function referenceTo(name: string): string {
  return SHAPES + name;
}

/** The name of the shape that a schema refers to, if it does. */
export function shapeNameOf({ $ref }: Schema): string | undefined {
  return $ref?.slice(SHAPES.length);
}

/** All operations, in the order of the document. */
export function operationsOf({ paths }: OpenApiDocument): PlacedOperation[] {
  return Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item).map(([method, operation]) => ({ ...operation, path, method: method.toUpperCase() }))
  );
}

/**
 * A schema in which references and `allOf` are replaced by what they stand for. Its fields stay as they are.
 */
export function resolved(document: OpenApiDocument, schema: Schema): Schema {
  const { $ref: _, allOf = [], ...own } = schema;
  const name = shapeNameOf(schema);
  const bases = name === undefined ? allOf : [document.components.schemas[name] ?? {}];
  return [...bases.map((base) => resolved(document, base)), own].reduce((all, part) => ({
    ...all,
    ...part,
    ...all.properties && { properties: { ...all.properties, ...part.properties } },
    ...all.required && { required: [...new Set([...all.required, ...part.required ?? []])] },
  }));
}
