// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmInfo } from "../../model/vm.ts";
import { SetDigest, vmText } from "./digest.ts";
import type { Stamp } from "../../wire/stamp.ts";

/** The number of changes that are remembered, so that hosts that missed a few need not receive everything. */
const REMEMBERED = 256;

/** The version of a host's state, which each change updates, and the VMs that have changed lately. */
export class ChangeLog {
  #epoch: number;
  #seq: number;
  #digest: SetDigest;
  /** The changes after `#start`, oldest first. */
  #changes: { readonly seq: number; readonly uuid: string }[] = [];
  #start: number;

  /** @param vms the host's VMs at this position */
  constructor(epoch: number, seq: number, vms: Iterable<VmInfo>) {
    this.#epoch = epoch;
    this.#seq = this.#start = seq;
    this.#digest = SetDigest.ofVms(vms);
  }

  get stamp(): Stamp {
    return { epoch: this.#epoch, seq: this.#seq, digest: this.#digest.toString() };
  }

  get epoch(): number {
    return this.#epoch;
  }

  get seq(): number {
    return this.#seq;
  }

  /**
   * Records that a VM was added, changed or removed. Call {@link reach} afterwards. The removal of a VM that
   * this copy never had counts too: a host that asks for the changes may have seen it.
   */
  change(uuid: string, before: VmInfo | undefined, after: VmInfo | undefined, seq: number): void {
    if (before) this.#digest.toggle(vmText(before));
    if (after) this.#digest.toggle(vmText(after));
    this.#changes.push({ seq, uuid });
    if (this.#changes.length < 2 * REMEMBERED) return;
    this.#start = this.#changes.splice(0, REMEMBERED).at(-1)?.seq ?? this.#start;
  }

  /** Advances to this sequence number. */
  reach(seq: number): void {
    this.#seq = seq;
  }

  /** Starts a new epoch with the same VMs. */
  renew(epoch: number, seq: number): void {
    this.#epoch = epoch;
    this.#seq = this.#start = seq;
    this.#changes = [];
  }

  /**
   * The VMs that have changed after this sequence number, and possibly others. Undefined if that is no longer
   * remembered.
   */
  changedSince(seq: number): Set<string> | undefined {
    if (seq < this.#start) return undefined;
    const changed = new Set<string>();
    for (let at = this.#changes.length - 1; at >= 0; at--) {
      const change = this.#changes[at];
      if (!change || change.seq <= seq) break;
      changed.add(change.uuid);
    }
    return changed;
  }
}
