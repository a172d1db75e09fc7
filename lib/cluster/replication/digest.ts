// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmInfo } from "../../model/vm.ts";
import type { VectorEntry } from "../../wire/origins.ts";

/**
 * A digest of a set that is independent of order, so that each change can update it cheaply: the XOR of
 * 64-bit hashes of the elements. It protects against loss and defects, not against malice.
 *
 * The hash is part of the protocol. If it changed, hosts of two versions would request everything from each
 * other for ever.
 */
export class SetDigest {
  #high = 0;
  #low = 0;

  /** The digest of a host's VMs. Two hosts with equal digests have the same copy. */
  static ofVms(vms: Iterable<VmInfo>): SetDigest {
    const digest = new SetDigest();
    for (const vm of vms) digest.toggle(vmText(vm));
    return digest;
  }

  static ofVector(entries: Iterable<VectorEntry>): SetDigest {
    const result = new SetDigest();
    for (const { uuid, epoch, seq, digest, doubted } of entries) {
      result.toggle([uuid, epoch, seq, digest, ...doubted ? ["doubted"] : []].join());
    }
    return result;
  }

  /**
   * Adds an element that is not in the set, or removes one that is. Two multiplicative hashes of its UTF-16
   * code units, with different constants, are mixed until every bit counts.
   */
  toggle(element: string): void {
    let high = 0x9e3779b9;
    let low = 0x85ebca6b;
    for (let at = 0; at < element.length; at++) {
      const unit = element.charCodeAt(at);
      high = Math.imul(high ^ unit, 0x01000193);
      low = Math.imul(low ^ unit, 0x5bd1e995);
      low ^= low >>> 15;
    }
    this.#high ^= mix(high ^ (low >>> 7));
    this.#low ^= mix(low ^ (high << 9));
  }

  /** 16 hexadecimal digits. All zeros for the empty set. */
  toString(): string {
    return hex(this.#high) + hex(this.#low);
  }
}

/**
 * A VM as an element. It is unambiguous because the lengths of the texts precede them. Its memory is left
 * out, because all hosts must compute the same digest.
 */
export function vmText({ uuid, name, runstate, vlanid, custom, vcpus, ts }: VmInfo): string {
  let lengths = `${name.length}`;
  let texts = uuid + name;
  for (const field of custom) {
    lengths += `,${field.name.length},${field.value.length}`;
    texts += field.name + field.value;
  }
  return `${runstate},${vlanid},${vcpus},${ts};${lengths};${texts}`;
}

/** Spreads each bit over all 32 (the finaliser of Murmur3). */
function mix(bits: number): number {
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}

function hex(bits: number): string {
  return (bits >>> 0).toString(16).padStart(8, "0");
}
