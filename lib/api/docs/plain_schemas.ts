// SPDX-License-Identifier: GPL-2.0-or-later
import { INT32_MAX } from "../../model/limits.ts";
import { mapValues } from "../../std/map_values.ts";
import {
  type Content,
  type Header,
  type OpenApiDocument,
  type OperationObject,
  referenceTo,
  resolved,
  type Schema,
} from "./openapi.ts";

/**
 * Rewrites the schemas that zod makes into the plain ones that generators of clients understand: each object
 * has a name, and nothing is composed by `allOf`. tests/platforms/clients_test.ts runs the generators.
 * @throws Error if two shapes would get the same name
 */
export function withPlainSchemas<Document extends OpenApiDocument>(document: Document): Document {
  const shapes = new Shapes(document);
  const paths = mapValues(
    document.paths,
    (item) => mapValues(item, (operation) => plainOperation(operation, shapes)),
  );
  return { ...document, paths, components: { ...document.components, schemas: shapes.all() } };
}

function plainOperation(operation: OperationObject, shapes: Shapes): OperationObject {
  const { operationId, parameters, requestBody, responses } = operation;
  const plainContent = (content: Content, name: string) =>
    mapValues(content, (body) => ({ ...body, schema: shapes.field(body.schema, name) }));
  return {
    ...operation,
    ...parameters && { parameters: parameters.map(plainParameter) },
    ...requestBody &&
      {
        requestBody: { ...requestBody, content: plainContent(requestBody.content, `${operationId}Options`) },
      },
    responses: mapValues(withMainAnswerFirst(responses), ({ headers = {}, content, ...response }) => ({
      ...response,
      ...Object.keys(headers).length > 0 && { headers: mapValues(headers, plainParameter) },
      ...content && { content: plainContent(content, `${operationId}Answer`) },
    })),
  };
}

/**
 * openapi-generator takes the lowest status for the result of a call. Its clients would fail to read the 201
 * of a create as the 200 of its dry run. So that one is described as any other success.
 */
function withMainAnswerFirst(responses: OperationObject["responses"]): OperationObject["responses"] {
  const { 200: other, ...rest } = responses;
  const created = rest[201]?.content;
  if (!other?.content || !created || JSON.stringify(other.content) === JSON.stringify(created)) {
    return responses;
  }
  return { ...rest, "2XX": { ...other, description: `200. ${other.description}` } };
}

function plainParameter<P extends Header>(parameter: P): P {
  const { description: _repeated, ...schema } = plainValue(parameter.schema);
  const isSwitch = schema.enum?.toSorted().join() === "false,true";
  return { ...parameter, schema: isSwitch ? { type: "boolean" } : schema };
}

/** The named shapes of a document, and those that get a name from the place where they are used. */
class Shapes {
  readonly #document: OpenApiDocument;
  readonly #plain = new Map<string, Schema>();

  constructor(document: OpenApiDocument) {
    this.#document = document;
    for (const [name, schema] of Object.entries(document.components.schemas)) {
      this.#add(name, resolved(document, schema));
    }
  }

  all(): Record<string, Schema> {
    return Object.fromEntries([...this.#plain].toSorted(([a], [b]) => a < b ? -1 : 1));
  }

  /** The schema of a field or a body. @param name for an object that has none */
  field(given: Schema, name: string): Schema {
    const { allOf = [], ...own } = given;
    // OpenAPI 3.1 allows a description beside a reference. Only additional fields make another shape.
    const schema: Schema = allOf.some(({ properties }) => properties)
      ? resolved(this.#document, given)
      : Object.assign({}, ...allOf, own);
    if (schema.items) return plainValue({ ...schema, items: this.field(schema.items, singular(name)) });
    if (schema.properties === undefined) return plainValue(schema);
    const { description, deprecated, default: byDefault, ...shape } = schema;
    this.#add(name, shape);
    return plainValue({
      $ref: referenceTo(name),
      ...description !== undefined && { description },
      ...deprecated && { deprecated },
      default: byDefault,
    });
  }

  #add(name: string, schema: Schema): void {
    const properties = schema.properties &&
      mapValues(schema.properties, (field, key) => this.field(field, name + pascalCase(key)));
    const plain = plainValue({ ...schema, ...properties && { properties } });
    const other = this.#plain.get(name);
    if (other && JSON.stringify(other) !== JSON.stringify(plain)) {
      throw new Error(`Two shapes are named ${name}`);
    }
    this.#plain.set(name, plain);
  }
}

/** Replaces the keywords that generators get wrong. */
function plainValue({ default: byDefault, enum: values, additionalProperties, ...schema }: Schema): Schema {
  const { description, format = formatOf(schema) } = schema;
  // openapi-typescript would make a field with a default a required one.
  const told = tellsSomething(byDefault) && `By default ${JSON.stringify(byDefault)}`;
  return {
    ...schema,
    // Python's generator would compare a boolean with the text "true".
    ...values && schema.type !== "boolean" && { enum: values },
    // With `false`, a client in Go could not read the answers of a later version that has more fields.
    ...additionalProperties && { additionalProperties },
    ...format && { format },
    ...told && { description: description ? `${description}. ${told}` : told },
  };
}

/** Empty values are what everybody expects of a missing field. */
function tellsSomething(byDefault: unknown): boolean {
  return typeof byDefault !== "object" && Boolean(byDefault);
}

/** Without a format, generators choose 32 bits, which times and sizes exceed. */
function formatOf({ type, maximum = Infinity }: Schema): string | undefined {
  if (type === "integer") return maximum <= INT32_MAX ? "int32" : "int64";
  return type === "number" ? "double" : undefined;
}

function pascalCase(key: string): string {
  return key.replaceAll(/(?:^|[_-])(.)/g, (_, first: string) => first.toUpperCase());
}

/** The name for an element of an array: VmListItem for VmListItems. */
function singular(name: string): string {
  return name.endsWith("s") ? name.slice(0, -1) : `${name}Item`;
}
