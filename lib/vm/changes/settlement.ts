// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { Job } from "../../std/regularly.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { Changes } from "./changes.ts";
import type { VmQueue } from "../queue/queue.ts";

/** Dependencies of {@link Settlement}. */
export interface SettlementOptions {
  readonly changes: Changes;
  readonly vms: LocalVms;
  /** One lock per VM. */
  readonly queue: Pick<VmQueue, "locked">;
  readonly storage: Pick<Storage, "refusal">;
  /** Finishes what a change of its snapshots has left. */
  readonly snapshots: (uuid: string) => Promise<void>;
  readonly log: Logger;
}

/** How long to wait before changes that could not be settled are tried again. */
const RETRY_MS = 5_000;

/**
 * Settles changes that stopped half-way: before the next operation on their VM, or otherwise a little later.
 */
export class Settlement implements Disposable {
  readonly #o: SettlementOptions;
  readonly #retries = new Job(() => this.#retry(), {
    backoff: { firstMs: RETRY_MS, maxMs: RETRY_MS },
    onFailure: (error) => logPeriodicFailure(this.#o.log, "cannot read the journal", error),
  });

  constructor(options: SettlementOptions) {
    this.#o = options;
  }

  /** Stops trying. Open changes stay in the journal until the next start. */
  [Symbol.dispose](): void {
    this.#retries[Symbol.dispose]();
  }

  /**
   * Settles the changes of one VM. Needs the VM's lock.
   * @throws VirtxError why a change cannot be settled yet
   */
  async settle(uuid: string, verb: string): Promise<void> {
    const { changes, vms } = this.#o;
    try {
      if (await changes.settle(uuid)) await vms.refresh(uuid);
      await this.#o.snapshots(uuid);
    } catch (error) {
      throw VirtxError.wrap(error, msg`Cannot ${vms.what(uuid, verb)}`);
    }
  }

  /** Settles the changes of all VMs. Those that cannot be settled yet are tried again later. */
  async settleAll(): Promise<void> {
    const { changes, vms, queue } = this.#o;
    await changes.settleAll((vm, task) =>
      queue.locked(vm, async () => {
        await task();
        await vms.refresh(vm);
      })
    );
    this.retryIfOpen();
  }

  /** Tries again later if a change could not be settled. */
  retryIfOpen(): void {
    if (this.#o.changes.unsettled) this.retryLater();
  }

  retryLater(): void {
    this.#retries.runIn(RETRY_MS);
  }

  async #retry(): Promise<void> {
    const refusal = await this.#o.storage.refusal(); // while the storage is away, the journal looks empty
    if (refusal !== undefined) throw refusal;
    await this.settleAll();
  }
}
