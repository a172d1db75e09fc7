// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads and replaces the values of a resource by their paths. */
import { isKnown, isValues, UNKNOWN, type Value, type Values } from "../protocol/values.ts";
import type { Block, Path } from "./block.ts";
import { blocksIn } from "./fields.ts";

/** Null if there is none. */
export function valueAt(values: Values | null, path: Path): Value {
  return path.reduce<Value>((value, step) => Object(value)[step] ?? null, values);
}

/** A copy with another value at a path whose parent exists. */
export function withValueAt(values: Values, path: Path, value: Value): Values {
  const replaced = (parent: Value, [step, ...rest]: Path): Value => {
    if (step === undefined) return value;
    const child = replaced(Object(parent)[step] ?? null, rest);
    return Array.isArray(parent) ? parent.with(Number(step), child) : { ...Object(parent), [step]: child };
  };
  return replaced(values, path) as Values;
}

/** Replaces the value of each generated attribute. */
export function mapGenerated(
  block: Block,
  values: Values,
  replace: (value: Value, path: Path) => Value,
  path: Path = [],
): Values {
  const result: Record<string, Value> = { ...values };
  for (const { name, role } of block.attributes) {
    if (role === "generated") result[name] = replace(values[name] ?? null, [...path, name]);
  }
  for (const { name, ...nested } of block.blocks) {
    const mapped = (one: Value, ...index: number[]): Value =>
      isValues(one) ? mapGenerated(nested, one, replace, [...path, name, ...index]) : one;
    const value = values[name] ?? null;
    result[name] = Array.isArray(value) ? value.map((one, index) => mapped(one, index)) : mapped(value);
  }
  return result;
}

/** Replaces each attribute and block that is not wholly known by that of `known`, or unsets it. */
export function withKnown(block: Block, values: Values, known: Values | null): Values {
  const result: Record<string, Value> = { ...values };
  for (const { name } of block.attributes) {
    if (!isKnown(values[name] ?? null)) result[name] = known?.[name] ?? null;
  }
  for (const nested of block.blocks) {
    const others = blocksIn(known ?? {}, nested);
    const all = values[nested.name] === UNKNOWN
      ? others
      : blocksIn(values, nested).map((one, index) => withKnown(nested, one, others[index] ?? null));
    result[nested.name] = nested.isList ? all : all[0] ?? null;
  }
  return result;
}
