// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { deviceKey } from "../../model/storage/lease_key.ts";
import { lunId } from "../../model/storage/pool.ts";
import { changeLun, type LunRecords, type RecordedWipe } from "../../registry/lun_record.ts";
import type { DiskRecord, DiskRecords } from "../../registry/ownership.ts";
import { YOUNG_MS } from "../ownership/disk_owners.ts";

/** How often the record of the disk is renewed. */
const RENEWAL_MS = YOUNG_MS / 4;

/** The records that a wipe changes. */
export interface WipeRecords {
  readonly diskRecords: DiskRecords;
  readonly lunRecords: LunRecords;
}

/**
 * The records of one wipe. The record of the disk keeps VMs away, see DiskOwners.takeForWipe. That of the LUN
 * says that the wipe has not ended, and outlives it if it does not complete.
 */
export class WipeClaim {
  readonly #o: WipeRecords;
  readonly #wipe: RecordedWipe;
  /** An earlier wipe that has not completed. */
  #earlier: RecordedWipe | undefined;
  /** The record of the VM that had the disk. */
  #replaced: DiskRecord | undefined;
  #renewedAt = -Infinity;

  constructor(records: WipeRecords, wipe: RecordedWipe) {
    this.#o = records;
    this.#wipe = wipe;
  }

  /** Remembers the record of the disk's VM, which gets it back if the wipe does not begin. */
  replaced(record: DiskRecord | undefined): void {
    this.#replaced = record;
  }

  /** Records that the wipe runs. It must have the record of the disk. */
  async begin(): Promise<void> {
    const wipe = this.#wipe;
    const { wipe: earlier } = await changeLun(this.#o.lunRecords, lunId(wipe.name), () => ({ wipe }));
    this.#earlier = earlier && { ...earlier, running: false };
  }

  /**
   * Makes sure that no VM can get the LUN for a while. Call it before each write.
   * @throws VirtxError conflict: the wipe has lost the record; storage
   */
  async renew(): Promise<void> {
    while (performance.now() - this.#renewedAt > RENEWAL_MS) {
      const began = performance.now();
      await this.#o.diskRecords.update(deviceKey(this.#wipe.name), (now) => {
        if (now?.value?.change === this.#wipe.id) return Promise.resolve({ value: now.value });
        throw new VirtxError("conflict", msg`another host has taken it meanwhile`);
      });
      this.#renewedAt = began;
    }
  }

  /** Frees the LUN. May be repeated. */
  async end(outcome: "untouched" | "unfinished" | "completed"): Promise<void> {
    const { id, name } = this.#wipe;
    const value = outcome === "untouched" ? this.#replaced : undefined;
    await this.#o.diskRecords.update(
      deviceKey(name),
      (now) => Promise.resolve(now?.value?.change === id ? { value } : undefined),
    );
    const left = { untouched: this.#earlier, unfinished: { ...this.#wipe, running: false } };
    const wipe = outcome === "completed" ? undefined : left[outcome];
    await changeLun(this.#o.lunRecords, lunId(name), (now) => now.wipe?.id === id ? { wipe } : undefined);
  }
}
