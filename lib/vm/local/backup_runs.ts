// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { currentOperation } from "../operations/operation_handle.ts";
import { type Blocker, refuseFor } from "./patience.ts";
import { STILL_STREAMING } from "../../model/disk_stream.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";

const NAMES = {
  "backed up": "a backup",
  cloned: "a clone",
  exported: "an export",
  "copied to a template": "a template",
  replicated: "a replication cycle",
} as const;

interface Run extends Blocker {
  readonly stop: AbortController;
  readonly deadlineMs: number;
  readonly done: keyof typeof NAMES;
}

/** The backups and live clones under way on this host. They do not hold their VM's lock while they copy. */
export class BackupRuns {
  readonly #runs = new Map<string, Run>();

  /** The work on a VM's disk streams, if it has any. */
  streamsOf: (vm: string) => Blocker | undefined = () => undefined;

  has(vm: string): boolean {
    return this.#runs.has(vm);
  }

  /** The signal by which the VM's run has to give way, if it has one. */
  stopSignals(vm: string): readonly AbortSignal[] {
    const run = this.#runs.get(vm);
    return run ? [run.stop.signal] : [];
  }

  /** Call it before any side effect. The dry run of a request that would wait passes. @throws VmBlocked */
  readonly requireNone = (vm: string, what: MessageLike): void => {
    this.requireNoneButStreams(vm, what);
    refuseFor(this.streamsOf(vm), msg`Cannot ${what}: ${STILL_STREAMING}`);
  };

  /** The same for work that can go ahead while disks are streamed. */
  readonly requireNoneButStreams = (vm: string, what: MessageLike): void => {
    const run = this.#runs.get(vm);
    refuseFor(run, msg`Cannot ${what}: it is being ${safe(run?.done ?? "")}`);
  };

  /** @param work has to end soon when its signal aborts. The reason of that is the error to throw */
  async run<T>(
    vm: string,
    deadlineMs: number,
    work: (signal: AbortSignal) => Promise<T>,
    done: Run["done"] = "backed up",
  ): Promise<T> {
    const [stop, { promise: ended, resolve }] = [new AbortController(), Promise.withResolvers<void>()];
    this.#runs.set(vm, { stop, ended, deadlineMs, done, name: NAMES[done], operation: currentOperation() });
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
    if (run === undefined || (waits && await endsInTime(run))) return;
    run.stop.abort(new VirtxError("cancelled", msg`it was cancelled in favour of ${safe(to)}`));
    await run.ended;
  }
}

function endsInTime({ name, deadlineMs, ended, operation }: Run): Promise<boolean> {
  const hasEnded = settlesWithin(deadlineMs, ended);
  return currentOperation()?.waitFor(name, hasEnded, operation) ?? hasEnded;
}
