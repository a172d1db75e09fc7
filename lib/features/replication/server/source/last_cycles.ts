// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../../../../model/error.ts";
import { settlesWithin } from "../../../../std/timeout.ts";
import type * as z from "../../../../wire/zod.ts";
import type { LastCycleAnswer } from "../../schema/protocol.ts";
import type { Senders } from "./senders.ts";

/** A cycle may take hours, so the remote asks again after this. */
const WAIT_MS = 5_000;

/** Sends a VM's remaining writes to a remote that is about to promote its replica. */
export class LastCycles {
  readonly #senders: Senders;
  /** By VM. */
  readonly #runs = new Map<string, { readonly id: string; readonly failure: Promise<string | undefined> }>();

  constructor(senders: Senders) {
    this.#senders = senders;
  }

  /** Begins the cycle with this ID, or goes on waiting for it. */
  async poll(vm: string, id: string): Promise<z.DataOf<typeof LastCycleAnswer>> {
    const senders = this.#senders;
    let run = this.#runs.get(vm);
    if (run?.id !== id) {
      senders.interrupt(vm);
      const cycle = senders.exclusively(vm, () => senders.sync(vm));
      run = { id, failure: cycle.then(() => undefined, errorMessage) };
      this.#runs.set(vm, run);
    }
    if (!await settlesWithin(WAIT_MS, run.failure)) return { isDone: false };
    this.#runs.delete(vm);
    return { isDone: true, failure: await run.failure };
  }
}
