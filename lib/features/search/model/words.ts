// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the words of a query. An address has many spellings, so it is also compared by its value. */
import { Subnet } from "../../../model/definition/subnet.ts";

/** A MAC address, or a part of one, as Windows, switches and labels print it. */
const MAC_SPELLINGS = /^([\da-f]{2}(-[\da-f]{2}){2,5}|[\da-f]{4}(\.[\da-f]{4}){1,2}|[\da-f]{12})$/;

export interface SearchWord {
  /** In lower case. */
  readonly text: string;
  /** Set if it is a whole IP address, with or without a prefix length, or a subnet. */
  readonly addresses: Subnet | undefined;
  /** With colons, if it spells a MAC address in another way. */
  readonly mac: string | undefined;
}

export function wordsOfQuery(query: string): readonly SearchWord[] {
  return query.toLowerCase().split(/\s+/).filter((text) => text !== "").map((text) => ({
    text,
    addresses: addressesIn(text),
    mac: MAC_SPELLINGS.test(text) ? text.replaceAll(/[-.]/g, "").replaceAll(/..(?!$)/g, "$&:") : undefined,
  }));
}

/** Whether a word may be a part of an IP address. Only then are guests and networks asked for theirs. */
export function isAddressLike({ text, addresses }: SearchWord): boolean {
  return addresses !== undefined || /^[\da-f.:]+$/.test(text) && /\d\.|:/.test(text);
}

/** Also reads what logs and other tools print: `[fd00::7]:22`, `fe80::1%eth0`, `010.000.000.007`. */
function addressesIn(text: string): Subnet | undefined {
  const bare = text.replace(/^\[(.*)\](:\d+)?$/, "$1").replace(/^([\d.]+):\d+$/, "$1").replace(/%[^/]*/, "");
  const plain = bare.includes(":") ? bare : bare.replaceAll(/\b0+(?=\d)/g, "");
  const subnet = Subnet.parse(plain);
  // 10.0.0.7/24 is the address of one interface.
  return subnet?.isExact === false ? Subnet.parse(plain.replace(/\/.*/, "")) : subnet;
}

/** How many characters a search can have. */
export const QUERY_MAX = 200;
