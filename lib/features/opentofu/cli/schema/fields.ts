// SPDX-License-Identifier: GPL-2.0-or-later
/** Converts between the values of a resource and the fields of a file for `virtx apply`. */
import type { Fields } from "../../../../cli/apply/kind.ts";
import {
  DynamicValue,
  isValues,
  UNKNOWN,
  type Value,
  type Values,
  type ValueType,
} from "../protocol/values.ts";
import type { Attribute, Block, NestedBlock } from "./block.ts";

/** The blocks of one name. None if they are unknown. */
export function blocksIn(values: Values, { name }: NestedBlock): readonly Values[] {
  const value = values[name];
  const all: readonly (Value | undefined)[] = Array.isArray(value) ? value : [value];
  return all.filter(isValues);
}

/** Leaves out what is not set or not known. */
export function toFields(block: Block, values: Values): Fields {
  const fields: Record<string, unknown> = {};
  for (const { name, acceptsNumber } of block.attributes) {
    const value = values[name] ?? null;
    if (value === null || value === UNKNOWN) continue;
    // The language has turned `size = 20` into a string. As a number, it is refused for lacking a unit.
    fields[name] = acceptsNumber && /^\d+$/.test(String(value)) ? Number(value) : plain(value);
  }
  for (const nested of block.blocks) {
    const tables = blocksIn(values, nested).map((one) => toFields(nested, one));
    if (tables.length > 0) fields[nested.field] = nested.isList ? tables : tables[0];
  }
  return fields;
}

function plain(value: Value): unknown {
  if (value instanceof DynamicValue) return plain(value.value);
  if (Array.isArray(value)) return value.map(plain);
  if (!isValues(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, plain(item)]));
}

/** The values for an object as `virtx export` writes it. Every attribute and block is present. */
export function fromFields(block: Block, fields: Fields): Values {
  const values: Record<string, Value> = {};
  for (const { name, type } of block.attributes) values[name] = converted(fields[name], type);
  for (const nested of block.blocks) {
    const tables = [fields[nested.field] || []].flat().map((one) =>
      fromFields(nested, inFullForm(nested, one))
    );
    values[nested.name] = nested.isList ? tables : tables[0] ?? null;
  }
  return values;
}

/** `memory: 1GiB` is short for the table's first key, and `true` for its defaults. */
function inFullForm({ attributes: [first] }: NestedBlock, written: unknown): Fields {
  if (written instanceof Object) return Object(written);
  return written === true || first === undefined ? {} : { [first.name]: written };
}

function converted(value: unknown, type: ValueType): Value {
  if (value === undefined || value === null) return null;
  if (type === "string") return String(value);
  if (type === "dynamic") return new DynamicValue(typeOfData(value), value as Value);
  if (type[0] === "list") return [value].flat().map((item) => converted(item, type[1] as ValueType));
  // Custom fields are a list if a table would change their order.
  if (type[0] === "map" && Array.isArray(value)) {
    return Object.fromEntries(value.map((item) => [item.name, item.value]));
  }
  return value as Value;
}

function typeOfData(value: unknown): ValueType {
  if (Array.isArray(value)) return ["tuple", value.map(typeOfData)];
  if (value instanceof Object) {
    return [
      "object",
      Object.fromEntries(Object.entries(value).map(([name, item]) => [name, typeOfData(item)])),
    ];
  }
  return typeof value === "number" ? "number" : typeof value === "boolean" ? "bool" : "string";
}

/** Reads a state file's JSON, which any release may have written. Attributes that it lacks are not set. */
export function fromStoredState(block: Block, stored: Values): Values {
  const values: Record<string, Value> = {};
  for (const attribute of block.attributes) values[attribute.name] = storedValue(attribute, stored);
  for (const nested of block.blocks) {
    const all = blocksIn(stored, nested).map((one) => fromStoredState(nested, one));
    values[nested.name] = nested.isList ? all : all[0] ?? null;
  }
  return values;
}

function storedValue({ name, type }: Attribute, stored: Values): Value {
  const value = stored[name] ?? null;
  if (type !== "dynamic" || !isValues(value)) return value;
  return new DynamicValue(value.type as ValueType, value.value ?? null);
}
