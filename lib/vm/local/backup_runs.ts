// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { settlesWithin } from "../../std/timeout.ts";

interface Run {
  readonly stop: AbortController;
  readonly ended: Promise<void>;
  readonly deadlineMs: number;
  readonly done: "backed up" | "cloned" | "replicated";
}

/** The backups and live clones under way on this host. They do not hold their VM's lock while they copy. */
export class BackupRuns {
  readonly #runs = new Map<string, Run>();

  has(vm: string): boolean {
    return this.#runs.has(vm);
  }

  /** @throws VirtxError vm_busy */
  readonly requireNone = (vm: string, what: string): void => {
    const run = this.#runs.get(vm);
    if (run === undefined) return;
    throw new VirtxError("vm_busy", `Cannot ${what}: it is being ${run.done}`, { retryAfterS: 30 });
  };

  /** @param work has to end soon when its signal aborts. The reason of that is the error to throw */
  async run<T>(
    vm: string,
    deadlineMs: number,
    work: (signal: AbortSignal) => Promise<T>,
    done: Run["done"] = "backed up",
  ): Promise<T> {
    const [stop, { promise: ended, resolve }] = [new AbortController(), Promise.withResolvers<void>()];
    this.#runs.set(vm, { stop, ended, deadlineMs, done });
    try {
      return await work(stop.signal);
    } finally {
      this.#runs.delete(vm);
      resolve();
    }
  }

  /**
   * Resolves when the VM is not being backed up. Call it without the VM's lock.
   * @param o.to the operation that goes first: "a migration"
   * @param o.waits whether the backup gets its deadline
   */
  async giveWay(vm: string, { to, waits }: { readonly to: string; readonly waits: boolean }): Promise<void> {
    const run = this.#runs.get(vm);
    if (run === undefined || (waits && await settlesWithin(run.deadlineMs, run.ended))) return;
    run.stop.abort(new VirtxError("cancelled", `it was cancelled in favour of ${to}`));
    await run.ended;
  }
}
