// SPDX-License-Identifier: GPL-2.0-or-later
/** Derives a resource from the JSON Schema of its kind, so a new field needs no second declaration. */
import { KIND_SCHEMAS } from "../../../../cli/apply/schema.gen.ts";
import type { ValueType } from "../protocol/values.ts";
import type { Attribute, Block, NestedBlock } from "./block.ts";

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly items?: JsonSchema;
}

/** The names of fields that hold a secret itself, not the name of a secret or of its file. */
const SECRET_FIELD = /(^|_)(password|passphrase|token)$/;

/** The fields of a kind of `virtx apply`, without its name. */
export function blockOfKind(kind: string): Block {
  return blockOf(KIND_SCHEMAS[kind] as JsonSchema);
}

/** An attribute has one type, so where files have a short and a full form, it gets the full one. */
function blockOf({ description = "", properties = {} }: JsonSchema): Block {
  const attributes: Attribute[] = [];
  const blocks: NestedBlock[] = [];
  for (const [field, schema] of Object.entries(properties)) {
    const table = schema.additionalProperties
      ? undefined
      : [schema, schema.items].find((one) => one?.properties);
    if (table === undefined) {
      attributes.push(attributeOf(field, schema));
      continue;
    }
    const isList = table !== schema;
    const name = isList ? field.replace(/s$/, "") : field;
    const description = table.description ?? schema.description ?? "";
    blocks.push({ ...blockOf(table), description, name, field, isList });
  }
  return { description, attributes, blocks };
}

function attributeOf(name: string, schema: JsonSchema): Attribute {
  const type = typeOf(schema);
  const isInteger = [schema.type].flat().includes("integer");
  const choices = schema.enum ?? schema.items?.enum;
  const sentences = [
    schema.description ?? schema.items?.description,
    choices && `One of: ${choices.join(", ")}`,
  ];
  return {
    name,
    type,
    description: sentences.filter(Boolean).join(". "),
    isSensitive: SECRET_FIELD.test(name),
    choices,
    acceptsNumber: type === "string" && isInteger,
    ...type === "number" && isInteger && { range: { minimum: schema.minimum, maximum: schema.maximum } },
  };
}

function typeOf(schema: JsonSchema): ValueType {
  const types = [schema.type ?? "string"].flat();
  if (types.includes("object")) return schema.additionalProperties ? ["map", "string"] : "dynamic";
  if (types.includes("array") && schema.items) return ["list", typeOf(schema.items)];
  if (types.includes("string")) return "string";
  return types.includes("boolean") ? "bool" : "number";
}
