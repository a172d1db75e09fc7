// SPDX-License-Identifier: GPL-2.0-or-later
import type { StopOptions, VmBootOptions } from "../../model/vm.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { MessageLike } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { Timers } from "../../std/timers.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { OwedGuests } from "../owed/owed_guests.ts";
import type { VmQueue } from "../queue/queue.ts";

/** What workflows need of this host. */
export interface WorkflowHost {
  /** An operation and its VM, for messages: `restart VM "web1"`. */
  what(vm: string, verb: string): MessageLike;
  /** Undefined if this host does not have the VM. A guest is a number that tells it from later ones. */
  guestOf(vm: string): number | "off" | undefined;
  /** Whether the guest differs from the definition. */
  hasPending(vm: string): Promise<boolean>;
  checkStop(vm: string, force: StopOptions["force"]): Promise<void>;
  /** @param keepsWanted whether high availability still restarts the VM if this host is lost meanwhile */
  stop(vm: string, force: StopOptions["force"], keepsWanted: boolean): Promise<void>;
  /** See Workflow.suspends. */
  suspend(vm: string, mode?: Mode): Promise<void>;
  /** Records that a VM is meant to be off. */
  leaveOff(vm: string): Promise<void>;
  /** Checks a start that follows the other steps. Returns warnings. */
  checkStart(
    vm: string,
    options: VmBootOptions,
    ahead: { readonly xml?: string | undefined; readonly isKilled: boolean },
  ): Promise<readonly MessageLike[]>;
  /** @param lastCheck may throw to call the start off */
  start(vm: string, options: VmBootOptions, control: OperationControl, lastCheck: () => void): Promise<void>;
  /** @param host by default the one that has the VM */
  startElsewhere(vm: string, options: VmBootOptions, host?: string, by?: string): Promise<void>;
  /** Keeps high availability from acting on the VM's state, until disposed. */
  hold(vm: string): Disposable;
  readonly owed: Pick<OwedGuests, "open" | "of" | "hold" | "owe" | "amend" | "report" | "cancel">;
  readonly queue: Pick<VmQueue, "run">;
  /** Aborts when virtxd begins to stop. */
  readonly closing: AbortSignal;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Fault points: `workflow.` and `stop`, `change`, `start` or `leave`, before each step. */
  readonly fault?: FaultHook | undefined;
}
