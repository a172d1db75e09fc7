// SPDX-License-Identifier: GPL-2.0-or-later
/** Values of the configuration language, which the plugin protocol carries as MessagePack. */
import { Packr } from "msgpackr/pack";
import { addExtension, Unpackr } from "msgpackr/unpack";
import type { Encoded } from "./messages.ts";

/** "Known after apply". */
export const UNKNOWN: unique symbol = Symbol("unknown");

/** A type as the protocol writes it. */
export type ValueType =
  | "string"
  | "number"
  | "bool"
  | "dynamic"
  | readonly ["list" | "map", ValueType]
  | readonly ["tuple", readonly ValueType[]]
  | readonly ["object", { readonly [name: string]: ValueType }];

/** The value of an attribute whose type the user chooses. It has to be returned with that type. */
export class DynamicValue {
  constructor(readonly type: ValueType, readonly value: Value) {}
}

export type Value =
  | null
  | string
  | number
  | boolean
  | typeof UNKNOWN
  | DynamicValue
  | readonly Value[]
  | Values;

/** An object or a map. */
export interface Values {
  readonly [name: string]: Value;
}

/** The extension for an unknown value of which something is known, such as that it is not null. */
const REFINED_UNKNOWN = 12;

/** Converts whole objects, such as the state of a resource. Null is an object that does not exist. */
export class ValueCodec {
  // msgpackr's extension for undefined is the protocol's for an unknown value.
  readonly #packr = new Packr({ useRecords: false });
  readonly #unpackr = new Unpackr({ useRecords: false, mapsAsObjects: false, int64AsType: "number" });

  constructor() {
    addExtension({ type: REFINED_UNKNOWN, unpack: () => undefined });
  }

  encode(values: Values | null): Encoded {
    // The packer reuses its buffer.
    return { msgpack: Uint8Array.from(this.#packr.pack(packable(values))) };
  }

  decode({ msgpack }: Encoded): Values | null {
    const value = unpacked(this.#unpackr.unpack(msgpack));
    return isValues(value) ? value : null;
  }
}

export function isValues(value: Value | undefined): value is Values {
  return value instanceof Object && !Array.isArray(value) && !(value instanceof DynamicValue);
}

/** Whether it has no unknown value at any depth. */
export function isKnown(value: Value): boolean {
  if (value instanceof DynamicValue) return isKnown(value.value);
  return value instanceof Object ? Object.values(value).every(isKnown) : value !== UNKNOWN;
}

function packable(value: Value): unknown {
  if (value === UNKNOWN) return undefined;
  if (value instanceof DynamicValue) {
    return [new TextEncoder().encode(JSON.stringify(value.type)), packable(value.value)];
  }
  if (Array.isArray(value)) return value.map(packable);
  if (!isValues(value)) return value;
  return new Map(Object.entries(value).map(([name, item]) => [name, packable(item)]));
}

function unpacked(data: unknown): Value {
  if (data === undefined) return UNKNOWN;
  if (data instanceof Map) {
    return Object.fromEntries(Array.from(data, ([name, item]) => [name, unpacked(item)]));
  }
  if (!Array.isArray(data)) return data as Value;
  // Bytes only occur as the type of a dynamic value.
  const [type, value] = data;
  return type instanceof Uint8Array
    ? new DynamicValue(JSON.parse(new TextDecoder().decode(type)), unpacked(value))
    : data.map(unpacked);
}
