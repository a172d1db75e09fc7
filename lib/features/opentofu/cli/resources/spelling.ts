// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Describes an object that has drifted in the user's spelling. It begins with the export, and takes over each
 * part of the configuration that means the same. The planner judges that, so no rule is repeated here.
 */
import { isSameData } from "../../../../std/json.ts";
import { isValues, type Value, type Values } from "../protocol/values.ts";
import type { Block, NestedBlock, Path } from "../schema/block.ts";
import { blocksIn } from "../schema/fields.ts";
import { valueAt, withValueAt } from "../schema/paths.ts";

/** One attribute can make way for another, as a preset does for the memory, or a path for a pool. */
const PASSES = 2;
/** The attributes that tell which device a block means. */
const DEVICE_KEYS = ["name", "path", "mac"] as const;

/** Whether some values describe the object. */
type Judge = (values: Values) => Promise<boolean>;

export async function inSpellingOf(
  block: Block,
  written: Values,
  exported: Values,
  describes: Judge,
): Promise<Values> {
  const description = new Description(exported, describes);
  for (let pass = 0; pass < PASSES; pass++) await description.adoptParts(block, written, []);
  return description.values;
}

class Description {
  constructor(public values: Values, private readonly describes: Judge) {}

  async adoptParts(block: Block, written: Values, path: Path): Promise<void> {
    for (const { name } of block.attributes) {
      const value = written[name] ?? null;
      if (!await this.#adopt(value, [...path, name])) await this.#dropImpliedKeys(value, [...path, name]);
    }
    for (const nested of block.blocks) {
      const place = [...path, nested.name];
      const value = written[nested.name] ?? null;
      if (await this.#adopt(value, place)) continue;
      if (nested.isList) await this.#adoptItems(nested, blocksIn(written, nested), place);
      else if (valueAt(this.values, place)) {
        await this.adoptParts(nested, isValues(value) ? value : {}, place);
      }
    }
  }

  async #adoptItems(block: NestedBlock, written: readonly Values[], path: Path): Promise<void> {
    const items = (): readonly Values[] => valueAt(this.values, path) as readonly Values[];
    const partners = partnersOf(items(), written);
    const rank = (item: Values): number => partners.get(item) ?? written.length;
    // An export begins with the OS disk, wherever the configuration has it.
    await this.#adopt(items().toSorted((one, other) => rank(one) - rank(other)), path);
    for (const [index, item] of items().entries()) {
      const partner = written[rank(item)];
      const place = [...path, index];
      if (partner && !await this.#adopt(partner, place)) await this.adoptParts(block, partner, place);
    }
  }

  /** Such as the custom field that a token's scope adds. */
  async #dropImpliedKeys(written: Value, path: Path): Promise<void> {
    const map = valueAt(this.values, path);
    for (const key of isValues(map) ? Object.keys(map) : []) {
      const { [key]: _, ...others } = valueAt(this.values, path) as Values;
      if (!Object.hasOwn(Object(written), key)) await this.#adopt(others, path);
    }
  }

  async #adopt(value: Value, path: Path): Promise<boolean> {
    if (isSameData(value, valueAt(this.values, path))) return true;
    const candidate = withValueAt(this.values, path, value);
    if (!await this.describes(candidate)) return false;
    this.values = candidate;
    return true;
  }
}

/** The position of the written block for each item. A wrong pair costs only the spelling. */
function partnersOf(items: readonly Values[], written: readonly Values[]): ReadonlyMap<Values, number> {
  const signs: readonly ((block: Values, item: Values) => boolean)[] = [
    isSameData,
    (block, item) => DEVICE_KEYS.some((key) => block[key] && block[key] === item[key]),
    (block, item) => !(block.name && item.name),
  ];
  const partners = new Map<Values, number>();
  const unpaired = new Map(written.entries());
  for (const isSame of signs) {
    for (const [index, block] of unpaired) {
      const item = items.find((item) => !partners.has(item) && isSame(block, item));
      if (item === undefined) continue;
      partners.set(item, index);
      unpaired.delete(index);
    }
  }
  return partners;
}
