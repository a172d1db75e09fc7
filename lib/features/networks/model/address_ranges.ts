// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../model/definition/subnet.ts";

/** Addresses and subnets, with a lookup that does not depend on their number. */
export class AddressRanges {
  /** The first addresses of the subnets, by IP version and size. */
  readonly #starts = { 4: new Map<bigint, Set<bigint>>(), 6: new Map<bigint, Set<bigint>>() };

  constructor(texts: readonly string[]) {
    for (const text of texts) {
      const { family, size, first } = new Subnet(text);
      this.#starts[family].getOrInsertComputed(size, () => new Set()).add(first);
    }
  }

  /** Whether one of them contains all of a subnet. */
  covers({ family, first, size: least }: Subnet): boolean {
    return this.#starts[family].entries().some(([size, starts]) =>
      size >= least && starts.has(first - first % size)
    );
  }
}
