// SPDX-License-Identifier: GPL-2.0-or-later
import { beginAction, confirmRight } from "../../access/waiting_change.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { KeyedMutex } from "../../std/mutex.ts";
import { notify } from "../../std/notices.ts";
import { currentOperation } from "../operations/operation_handle.ts";
import { currentRequest, VmBlocked } from "./patience.ts";

/** An operation on a VM that waits for its turn or is running. */
interface Turn {
  readonly vm: string;
  /** Whether it works on the running guest, so that a forced power-off makes it pointless. */
  readonly onGuest: boolean;
  /** See {@link TurnOptions.isDeferrable}. Also true of a dry run. */
  readonly isDeferrable: boolean;
  /** Whether a backup job or snapshot job asks for it. */
  readonly isScheduled: boolean;
  hasBegun: boolean;
  readonly giveUp: AbortController;
  /** A forced power-off of the guest; resolves if it succeeds. */
  cutOffBy: Promise<void> | undefined;
}

interface Holder {
  readonly what: MessageLike;
  readonly since: number;
  readonly isBackground: boolean;
}

/** Describes an operation that asks for a turn. */
export interface TurnOptions {
  /** The operation and its VM, for messages: `boot VM "web1"`. */
  readonly what: MessageLike;
  /** Whether a forced power-off of the guest makes it pointless. */
  readonly onGuest?: boolean | undefined;
  /** No operation gives way to a dry run. */
  readonly isDryRun?: boolean | undefined;
  /** Nor to work that comes so often that a long operation would never end. */
  readonly isDeferrable?: boolean | undefined;
  /** Ends the wait for the turn. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Lets one operation at a time work on a VM, in order of arrival. Waiting is limited, since an earlier
 * operation may take long or hang. A request may ask to outwait background work, though.
 */
export class VmTurns {
  readonly #locks: KeyedMutex;
  readonly #timeoutMs: number;
  readonly #turns = new Set<Turn>();
  readonly #holders = new Map<string, Holder>();

  constructor(locks: KeyedMutex, timeoutMs: number) {
    this.#locks = locks;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Runs an operation on a VM when it is its turn.
   * @throws VirtxError what the task throws; unavailable: it had to wait for too long; conflict: see
   * {@link cutOff}; the signal's reason
   */
  async run<T>(
    vm: string,
    task: () => Promise<T>,
    { what, onGuest = false, isDryRun = false, isDeferrable = false, signal }: TurnOptions,
  ): Promise<T> {
    const giveUp = new AbortController();
    const request = currentRequest();
    const turn: Turn = {
      vm,
      onGuest,
      isDeferrable: isDeferrable || isDryRun,
      isScheduled: request === undefined && currentOperation()?.isScheduled === true,
      hasBegun: false,
      giveUp,
      cutOffBy: undefined,
    };
    const isPatient = request?.waitsIfBusy && !request.isDryRun;
    const operationSignal = signal ?? (isPatient ? currentOperation()?.signal : undefined);
    const timer = setInterval(() => {
      const keepsWaiting = isPatient && this.#holders.get(vm)?.isBackground;
      if (!keepsWaiting) giveUp.abort(this.#busy(vm));
    }, this.#timeoutMs);
    const leave = () => giveUp.abort(operationSignal?.reason);
    operationSignal?.addEventListener("abort", leave);
    this.#turns.add(turn);
    const ahead = this.#holders.get(vm);
    if (ahead) notify(operationSignal, { waitsFor: `another operation (${String(ahead.what)})` });
    try {
      return await this.#locks.run(vm, async () => {
        turn.hasBegun = true;
        notify(operationSignal, { waitsFor: undefined });
        clearInterval(timer);
        this.#holders.set(vm, { what, since: performance.now(), isBackground: request === undefined });
        try {
          return await withConfirmedRight(task, isDryRun);
        } finally {
          this.#holders.delete(vm);
        }
      }, { signal: giveUp.signal });
    } catch (error) {
      if (await succeeds(turn.cutOffBy)) {
        throw new VirtxError("conflict", msg`Cannot ${what}: it was powered off by force meanwhile`, {
          cause: error,
        });
      }
      throw turn.hasBegun ? error : VirtxError.wrap(error, msg`Cannot ${what}`);
    } finally {
      clearInterval(timer);
      operationSignal?.removeEventListener("abort", leave);
      this.#turns.delete(turn);
    }
  }

  /** Whether an operation waits to which the one that is running on a VM should give way. */
  isAwaited(vm: string, { ignoresScheduled = false }: { readonly ignoresScheduled?: boolean } = {}): boolean {
    return this.#turns.values().some((turn) =>
      turn.vm === vm && !turn.hasBegun && !turn.isDeferrable && !(ignoresScheduled && turn.isScheduled)
    );
  }

  /**
   * Makes the operations on a VM's guest fail if its power-off succeeds: those that wait, and the running one
   * unless it succeeds itself.
   */
  cutOff(vm: string, powerOff: Promise<void>): void {
    for (const turn of this.#turns) {
      if (turn.vm !== vm || !turn.onGuest) continue;
      turn.cutOffBy = powerOff;
      const leave = () => turn.giveUp.abort(new VirtxError("conflict", msg`it was powered off`));
      powerOff.then(leave, () => {});
    }
  }

  #busy(vm: string): VirtxError {
    const holder = this.#holders.get(vm);
    const seconds = Math.round((holder ? performance.now() - holder.since : this.#timeoutMs) / 1000);
    const who = holder ? msg`another operation (${holder.what})` : msg`another operation on it`;
    return new VirtxError("vm_busy", msg`${who} has been in progress for ${seconds} s`, { retryAfterS: 10 });
  }
}

/** The user may have lost the VM, or the login, while the operation waited. */
async function withConfirmedRight<T>(task: () => Promise<T>, isDryRun: boolean): Promise<T> {
  confirmRight();
  if (isDryRun) return await task();
  const withdraw = beginAction();
  try {
    return await task();
  } catch (error) {
    if (error instanceof VmBlocked) withdraw(); // it has changed nothing, and may wait again
    throw error;
  }
}

async function succeeds(work: Promise<void> | undefined): Promise<boolean> {
  if (work === undefined) return false;
  return await work.then(() => true, () => false);
}
