// SPDX-License-Identifier: GPL-2.0-or-later
/** The schema of a resource, a data source or the provider's own settings. */
import type { PathMessage } from "../protocol/messages.ts";
import type { ValueType } from "../protocol/values.ts";

export interface Attribute {
  readonly name: string;
  readonly type: ValueType;
  readonly description: string;
  /** Optional by default. The cluster chooses a generated one that is not set. */
  readonly role?: "required" | "output" | "generated";
  readonly isSensitive?: boolean;
  readonly choices?: readonly unknown[] | undefined;
  /** The bounds of a whole number. */
  readonly range?: { readonly minimum: number | undefined; readonly maximum: number | undefined };
  /** A string that files may also write as a number, such as a size. */
  readonly acceptsNumber?: boolean;
}

/**
 * A table of a file, or a list of tables. They are blocks, because the language silently drops a mistyped key
 * of an object.
 */
export interface NestedBlock extends Block {
  readonly name: string;
  /** Its name in files: `disks` for the blocks `disk`. */
  readonly field: string;
  readonly isList: boolean;
}

export interface Block {
  readonly description: string;
  readonly attributes: readonly Attribute[];
  readonly blocks: readonly NestedBlock[];
}

/** The names of attributes and blocks, and the positions in lists, that lead to a value. */
export type Path = readonly (string | number)[];

const NESTING = { single: 1, list: 2 } as const;

export function output(name: string, type: ValueType, description: string): Attribute {
  return { name, type, description, role: "output" };
}

/** The message `Block`. */
export function blockMessage({ description, attributes, blocks }: Block): object {
  return {
    description,
    attributes: attributes.map(({ name, type, description, role, isSensitive }) => ({
      name,
      type: new TextEncoder().encode(JSON.stringify(type)),
      description,
      required: role === "required",
      optional: role === undefined || role === "generated",
      computed: role === "output" || role === "generated",
      sensitive: isSensitive,
    })),
    blocks: blocks.map((block) => ({
      name: block.name,
      block: blockMessage(block),
      nesting: block.isList ? NESTING.list : NESTING.single,
    })),
  };
}

/** The type of a nested block's value. */
export function typeOfBlock({ attributes, blocks, isList }: NestedBlock): ValueType {
  const members = [
    ...attributes.map(({ name, type }) => [name, type] as const),
    ...blocks.map((block) => [block.name, typeOfBlock(block)] as const),
  ];
  const object: ValueType = ["object", Object.fromEntries(members)];
  return isList ? ["list", object] : object;
}

export function pathMessage(path: Path): PathMessage {
  return { steps: path.map((step) => typeof step === "number" ? { index: step } : { attribute: step }) };
}

/** Changes the attributes with these names, such as `disk.path`. */
export function marking<B extends Block>(block: B, names: readonly string[], mark: Partial<Attribute>): B {
  const namesIn = ({ name }: NestedBlock): readonly string[] =>
    names.flatMap((one) => one.startsWith(`${name}.`) ? one.slice(name.length + 1) : []);
  return {
    ...block,
    attributes: block.attributes.map((one) => names.includes(one.name) ? { ...one, ...mark } : one),
    blocks: block.blocks.map((nested) => marking(nested, namesIn(nested), mark)),
  };
}

/** `disk[1].size`. */
export function pathText(path: Path): string {
  return path.map((step) => typeof step === "number" ? `[${step}]` : `.${step}`).join("").slice(1);
}

/** The attribute that a file's field such as `disks[1].size` means, or the closest block that has it. */
export function pathOfField(root: Block, field: string): Path {
  const path: (string | number)[] = [];
  let block = root;
  for (const [, name, index] of field.matchAll(/([^.[\]]+)(?:\[(\d+)\])?/g)) {
    const nested = block.blocks.find(({ field }) => field === name);
    if (nested === undefined) {
      const attribute = block.attributes.find((attribute) => attribute.name === name);
      return attribute ? [...path, attribute.name] : path;
    }
    path.push(nested.name);
    if (nested.isList && index === undefined) return path;
    if (nested.isList) path.push(Number(index));
    block = nested;
  }
  return path;
}
