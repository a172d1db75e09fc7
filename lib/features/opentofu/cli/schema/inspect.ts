// SPDX-License-Identifier: GPL-2.0-or-later
/** What the values of a resource show without the cluster. */
import { didYouMean } from "../../../../model/suggest.ts";
import { isSameData } from "../../../../std/json.ts";
import { UNKNOWN, type Value, type Values } from "../protocol/values.ts";
import type { Attribute, Block, Path } from "./block.ts";
import { blocksIn } from "./fields.ts";

export interface Mistake {
  readonly path: Path;
  readonly message: string;
}

/** A changed attribute, or blocks that were added or removed. */
export interface Edit {
  readonly path: Path;
  readonly attribute?: Attribute;
  readonly before?: Value;
  readonly after?: Value;
}

/** The values that the schema forbids. */
export function mistakesIn(block: Block, values: Values, path: Path = []): readonly Mistake[] {
  const own = block.attributes.flatMap((attribute): Mistake[] => {
    const value = values[attribute.name] ?? null;
    const items: readonly Value[] = Array.isArray(value) ? value : [value];
    const message = items.map((item) => objectionTo(item, attribute)).find(Boolean);
    return message === undefined ? [] : [{ path: [...path, attribute.name], message }];
  });
  const below = block.blocks.flatMap((nested) =>
    blocksIn(values, nested).flatMap((one, index) =>
      mistakesIn(nested, one, [...path, nested.name, ...nested.isList ? [index] : []])
    )
  );
  return [...own, ...below];
}

function objectionTo(value: Value, { choices, range }: Attribute): string | undefined {
  if (value === null || value === UNKNOWN) return undefined;
  if (choices && !choices.includes(value)) {
    return `must be one of ${choices.join(", ")}${didYouMean(String(value), choices.map(String))}`;
  }
  if (range === undefined) return undefined;
  if (!Number.isInteger(value)) return "must be a whole number";
  if (Number(value) < (range.minimum ?? -Infinity)) return `must be at least ${range.minimum}`;
  if (Number(value) > (range.maximum ?? Infinity)) return `must be at most ${range.maximum}`;
}

/** How the configuration differs from the state. Outputs do not count. */
export function editsBetween(block: Block, prior: Values, config: Values, path: Path = []): readonly Edit[] {
  const own = block.attributes.flatMap((attribute): Edit[] => {
    const before = prior[attribute.name] ?? null;
    const after = config[attribute.name] ?? null;
    if (before === after || attribute.role === "output" || isSameData(before, after)) return [];
    return [{ path: [...path, attribute.name], attribute, before, after }];
  });
  const below = block.blocks.flatMap((nested): readonly Edit[] => {
    const before = blocksIn(prior, nested);
    const after = blocksIn(config, nested);
    if (before.length !== after.length || config[nested.name] === UNKNOWN) {
      return [{ path: [...path, nested.name] }];
    }
    return after.flatMap((one, index) =>
      editsBetween(nested, before[index] ?? {}, one, [...path, nested.name, ...nested.isList ? [index] : []])
    );
  });
  return [...own, ...below];
}

/** The texts of the sensitive attributes. */
export function secretsIn(block: Block, values: Values): readonly string[] {
  const own = block.attributes.flatMap(({ name, isSensitive }) => {
    const value = values[name];
    return isSensitive && typeof value === "string" && value !== "" ? [value] : [];
  });
  const below = block.blocks.flatMap((nested) =>
    blocksIn(values, nested).flatMap((one) => secretsIn(nested, one))
  );
  return [...own, ...below];
}
