// SPDX-License-Identifier: GPL-2.0-or-later
import ipaddr from "ipaddr.js";
import { addressBits, cidrFamily } from "./cloud_init.ts";

/** A range of IPv4 or IPv6 addresses. */
export class Subnet {
  readonly family: 4 | 6;
  readonly prefix: number;
  readonly size: bigint;
  /** Whether it was written without host bits. */
  readonly isExact: boolean;
  readonly #first: bigint;

  /** @param text a valid CIDR, or a single address */
  constructor(text: string) {
    const bits = addressBits(text), value = BigInt(`0b${bits}`);
    this.family = bits.length === 32 ? 4 : 6;
    this.prefix = Number(text.split("/")[1] ?? bits.length);
    this.size = 1n << BigInt(bits.length - this.prefix);
    this.#first = value - value % this.size;
    this.isExact = this.#first === value;
  }

  /** Undefined unless the text is a CIDR or an address. */
  static parse(text: string): Subnet | undefined {
    return cidrFamily(text.includes("/") ? text : `${text}/0`) === 0 ? undefined : new Subnet(text);
  }

  /** Its lowest address, as a number. */
  get first(): bigint {
    return this.#first;
  }

  /** The address at an offset. */
  at(index: number): string {
    const value = this.#first + BigInt(index);
    const length = this.family === 4 ? 4 : 16;
    const bytes = Array.from({ length }, (_, at) => Number(value >> BigInt(8 * (length - 1 - at)) & 255n));
    return ipaddr.fromByteArray(bytes).toString();
  }

  /** The offset of an address, or undefined if it is outside. */
  indexOf(address: string): number | undefined {
    const one = Subnet.parse(address);
    return one?.size === 1n && this.overlaps(one) ? Number(one.#first - this.#first) : undefined;
  }

  overlaps(other: Subnet): boolean {
    return this.family === other.family && this.#first < other.#first + other.size &&
      other.#first < this.#first + this.size;
  }

  toString(): string {
    return `${this.at(0)}/${this.prefix}`;
  }
}
