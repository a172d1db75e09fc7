// SPDX-License-Identifier: GPL-2.0-or-later

/** An addition to an ordered list. */
export type Positioned<Item> = Item & {
  /** The key of the item that it precedes. By default it comes last. */
  readonly before?: string;
};

/** A list with additions in their positions. Those with the same position keep their order. */
export function inserted<Item>(
  items: readonly Item[],
  additions: readonly Positioned<NoInfer<Item>>[],
  keyOf: (item: Item) => string,
): readonly Item[] {
  const all = [...items];
  if (additions.length === 0) return all;
  const keys = all.map(keyOf);
  for (const addition of additions) {
    const { before } = addition;
    const key = keyOf(addition);
    if (keys.includes(key)) throw new Error(`"${key}" is declared twice`);
    const index = before === undefined ? all.length : keys.indexOf(before);
    if (index === -1) throw new Error(`"${key}" cannot precede "${before}", which does not exist`);
    all.splice(index, 0, addition);
    keys.splice(index, 0, key);
  }
  return all;
}
