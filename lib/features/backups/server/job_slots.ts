// SPDX-License-Identifier: GPL-2.0-or-later
/** Keeps a job to its `maxhosts`. The backups of one host share one slot. */
import type { HeldSlot, WorkSlots } from "../../../registry/work_slots.ts";

/** How many of a job's slots a waiting host tries at each pass. */
const SLOT_TRIES = 4;

interface SharedSlot {
  readonly slot: Promise<HeldSlot | undefined>;
  users: number;
  /** The VMs that have had their backup under it. */
  readonly served: Set<string>;
}

/** A VM's share of its job's slot. The slot is free again when no VM has one. */
export interface SlotShare extends AsyncDisposable {
  /** The VM gets no further share of this slot, or a job that is always behind would never free it. */
  markServed(): void;
}

export class JobSlots {
  readonly #slots: Pick<WorkSlots, "take">;
  /** By job. */
  readonly #shared = new Map<string, SharedSlot>();

  constructor(slots: Pick<WorkSlots, "take">) {
    this.#slots = slots;
  }

  /** Undefined if the VM has to wait for a later pass. @param count the job's `maxhosts` */
  async share(job: string, count: number, vm: string): Promise<SlotShare | undefined> {
    const shared = this.#shared.getOrInsertComputed(
      job,
      () => ({ slot: this.#take(job, count), users: 0, served: new Set() }),
    );
    if (shared.served.has(vm)) return undefined;
    await using undo = new AsyncDisposableStack();
    let slot: HeldSlot | undefined = undefined;
    shared.users++;
    undo.defer(async () => {
      if (--shared.users > 0) return;
      this.#shared.delete(job);
      await slot?.[Symbol.asyncDispose]();
    });
    slot = await shared.slot;
    if (slot === undefined) return undefined;
    return Object.assign(undo.move(), { markServed: () => void shared.served.add(vm) });
  }

  async #take(job: string, count: number): Promise<HeldSlot | undefined> {
    const first = Math.floor(Math.random() * count);
    for (let tried = 0; tried < Math.min(count, SLOT_TRIES); tried++) {
      const slot = await this.#slots.take(`backup job ${job} ${(first + tried) % count}`);
      if (slot) return slot;
    }
  }
}
