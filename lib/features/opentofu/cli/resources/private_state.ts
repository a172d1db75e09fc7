// SPDX-License-Identifier: GPL-2.0-or-later
/** What the client stores for the provider beside a state or a plan, and never shows. */
import { isValues, type Value, type ValueCodec, type Values } from "../protocol/values.ts";
import type { Block } from "../schema/block.ts";
import { blocksIn, fromStoredState } from "../schema/fields.ts";

/** A resource whose object exists. */
export interface Instance {
  readonly state: Values;
  /** The configuration that was last applied. */
  readonly applied: Values;
  /** A configuration for the object as it was last read: the state without generated values. */
  readonly actual: Values;
}

export interface PrivateState {
  readonly applied?: Values | undefined;
  readonly actual?: Values | undefined;
  /** In a plan: the configuration to apply. */
  readonly wanted?: Values | undefined;
  /** In a plan: the ID of the object that is changed or replaced. */
  readonly priorId?: string | undefined;
}

export function encodePrivate(
  codec: ValueCodec,
  block: Block,
  { applied, actual, wanted, priorId }: PrivateState,
): Uint8Array {
  return codec.encode({
    ...applied && { applied: onlySet(block, applied) },
    ...actual && actual !== applied && { actual: onlySet(block, actual) },
    ...wanted && { wanted: onlySet(block, wanted) },
    ...priorId && { priorId },
  }).msgpack;
}

export function decodePrivate(codec: ValueCodec, block: Block, msgpack: Uint8Array): PrivateState {
  const { applied, actual, wanted, priorId } = msgpack.length > 0 && codec.decode({ msgpack }) || {};
  const whole = (values: Value | undefined): Values | undefined =>
    isValues(values) ? fromStoredState(block, values) : undefined;
  return {
    applied: whole(applied),
    actual: whole(actual),
    wanted: whole(wanted),
    priorId: typeof priorId === "string" ? priorId : undefined,
  };
}

/** An import and a state of 0.4 have no private state, and are configurations themselves. */
export function instanceOf(state: Values, { applied = state, actual = applied }: PrivateState): Instance {
  return { state, applied, actual };
}

function onlySet(block: Block, values: Values): Values {
  const result: Record<string, Value> = {};
  for (const { name, role } of block.attributes) {
    const value = values[name] ?? null;
    if (value !== null && role !== "output") result[name] = value;
  }
  for (const nested of block.blocks) {
    const all = blocksIn(values, nested);
    if (all.length > 0) result[nested.name] = all.map((one) => onlySet(nested, one));
  }
  return result;
}
