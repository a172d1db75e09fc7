// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Gives back the guests that jobs have stopped, suspended or paused.
 *
 *     hold, owe ──→ the job runs ──→ cancel: the job has given it back, or a user has taken over
 *                        │ the job ends first, or virtxd does
 *                        ↓
 *                 judgeDebt, again and again ──→ repaid or forgotten
 *
 * A job records its debt before it takes the guest, so it needs no rollback of its own that outlasts it. No
 * error ends a debt. Each attempt has all the checks of a user's request, so a VM never runs twice.
 */
import { logFailure } from "../../diagnostics/defect.ts";
import type { Fault, Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, errorMessage, isAway, VirtxError } from "../../model/error.ts";
import { type Message, type MessageLike, msg, safe } from "../../model/message.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { once } from "../../std/once.ts";
import { Pending } from "../../std/pending.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import { type Action, type Debt, judgeDebt, type VmFacts } from "./debt.ts";
import type { DebtFile } from "./debt_file.ts";
import type { OwingHost } from "./port.ts";

/** The pause between attempts doubles up to this. */
const RETRY_MS = 10_000;
/** The same after a refusal, which takes a person to mend. */
const REFUSED_RETRY_MS = 60_000;
const FIRST_RETRY_MS = 1_000;

/** Dependencies of {@link OwedGuests}. */
export interface OwedGuestsOptions {
  /** The parts that start guests are built later, since they record debts themselves. */
  readonly host: () => OwingHost;
  /** Without it, debts end with the process. */
  readonly file?: Pick<DebtFile, "read" | "write"> | undefined;
  readonly nameOf: (vm: string) => string;
  /** As last seen, without asking libvirt. */
  readonly runstateOf: (vm: string) => Runstate | undefined;
  /** Keeps high availability from taking a VM's state for its owner's wish, until disposed. */
  readonly shield: (vm: string) => Disposable;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly health?: Health | undefined;
  readonly log: Logger;
}

interface Entry {
  readonly vm: string;
  debt: Debt;
  readonly job: Job;
  /** Set while it is an earlier process's, and recovery has not come to it. */
  isInherited: boolean;
  isCalledOff?: boolean;
  shield?: Disposable | undefined;
  problem?: Message | undefined;
  pauseMs: number;
}

export class OwedGuests implements AsyncDisposable {
  readonly #o: OwedGuestsOptions;
  readonly #entries = new Map<string, Entry>();
  /** The number of jobs at work, by {@link keyOf}. */
  readonly #holds = new Map<string, number>();
  readonly #stopListeners = new Set<(vm: string) => void>();
  readonly #pending = new Pending();
  readonly #resources = new DisposableStack();

  constructor(options: OwedGuestsOptions) {
    this.#o = options;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#resources.dispose();
    for (const { job } of this.#entries.values()) job[Symbol.dispose]();
    await this.#pending.settled();
  }

  /** Reads the debts of the previous process. They are reported from now on, and repaid after `recover`. */
  readonly open: () => Promise<void> = once(async () => {
    this.#resources.use(this.#o.host().onRunstate((vm, runstate) => this.#notice(vm, runstate)));
    for (const { vm, ...debt } of await this.#o.file?.read() ?? []) this.#add(vm, debt, true);
  });

  /** Begins to repay the previous process's debts of one kind. */
  async recover(action: Action): Promise<void> {
    await this.open();
    for (const entry of this.#entries.values()) {
      if (!entry.isInherited || entry.debt.action !== action) continue;
      entry.isInherited = false;
      entry.job.run();
    }
  }

  of(vm: string, action: Action): Debt | undefined {
    return this.#entries.get(keyOf(vm, action))?.debt;
  }

  /** Why a guest is not back, if that is a problem. */
  problemOf(vm: string): Message | undefined {
    return this.#entries.get(keyOf(vm, "start"))?.problem ?? this.#entries.get(keyOf(vm, "resume"))?.problem;
  }

  /** Resolves when the current attempt to repay a debt has ended. */
  async attempted(vm: string, action: Action): Promise<void> {
    await this.#entries.get(keyOf(vm, action))?.job.idle;
  }

  /** Leaves a VM to a job. What is still owed at the disposal is repaid from then on. */
  hold(vm: string, action: Action): Disposable {
    const key = keyOf(vm, action);
    this.#holds.set(key, (this.#holds.get(key) ?? 0) + 1);
    const held = new DisposableStack();
    held.defer(() => {
      const left = (this.#holds.get(key) ?? 0) - 1;
      if (left > 0) this.#holds.set(key, left);
      else this.#holds.delete(key);
      this.#entries.get(key)?.job.run();
    });
    return held;
  }

  /** Records a debt before the guest is taken. Returns whether it will outlast this process. */
  async owe(vm: string, debt: Debt): Promise<boolean> {
    await this.open();
    this.#remove(vm, debt.action);
    this.#add(vm, debt, false);
    return await this.#store();
  }

  /** Changes the start that is owed to a VM, if any. */
  async amend(vm: string, change: Partial<Omit<Debt, "action">>): Promise<void> {
    const entry = this.#entries.get(keyOf(vm, "start"));
    const isChange = Object.entries(change).some(([field, value]) => Object(entry?.debt)[field] !== value);
    if (entry === undefined || !isChange) return;
    entry.debt = { ...entry.debt, ...change };
    await this.#store();
  }

  /** Lets a job report why it cannot give a guest back yet. Does nothing without a debt. */
  report(vm: string, action: Action, why: MessageLike): void {
    const entry = this.#entries.get(keyOf(vm, action));
    if (entry === undefined) return;
    const { job, isSuspended } = entry.debt;
    const state = action === "resume" ? "paused" : isSuspended ? "suspended" : "off";
    const fault = interruptionFault({ uuid: vm, name: this.#o.nameOf(vm) }, state, job, why);
    entry.problem = fault.reason;
    this.#o.health?.report(keyOf(vm, action), fault);
  }

  /** Ends a debt that is repaid, or has lost its point. It takes effect at once, and is stored at the end. */
  async cancel(vm: string, action: Action): Promise<void> {
    if (this.#remove(vm, action)) await this.#store();
  }

  /** Runs a user's stop, after which no start is owed. It succeeds for a VM that waits for that start. */
  async stopOnRequest(vm: string, stop: () => Promise<void>): Promise<void> {
    for (const listener of this.#stopListeners) listener(vm);
    const entry = this.#entries.get(keyOf(vm, "start"));
    if (entry === undefined) return await stop();
    entry.isCalledOff = true;
    await this.cancel(vm, "start");
    await stop().catch((error) => {
      if (!(error instanceof VirtxError) || !this.#isOff(vm)) throw error;
    });
  }

  /** The dry run of {@link stopOnRequest}. */
  async checkStop(vm: string, check: () => Promise<void>): Promise<void> {
    if (!this.of(vm, "start") || !this.#isOff(vm)) await check();
  }

  /** Calls the listener when a user stops a VM, until disposed. */
  onStopRequest(listener: (vm: string) => void): Disposable {
    this.#stopListeners.add(listener);
    return { [Symbol.dispose]: () => this.#stopListeners.delete(listener) };
  }

  #add(vm: string, debt: Debt, isInherited: boolean): void {
    const key = keyOf(vm, debt.action);
    const job = new Job(() => this.#pending.add(this.#attempt(entry)), {
      timers: this.#o.timers,
      pauseMs: () => this.#holds.has(key) ? undefined : entry.pauseMs,
    });
    const entry: Entry = { vm, debt, job, isInherited, pauseMs: 0 };
    this.#entries.set(key, entry);
    this.#shield(entry, debt.outlivedAt === undefined);
    if (!this.#holds.has(key) && !this.#resources.disposed) job.runIn(RETRY_MS);
  }

  /** Returns whether there was such a debt. */
  #remove(vm: string, action: Action): boolean {
    const entry = this.#entries.get(keyOf(vm, action));
    if (entry === undefined) return false;
    entry.job[Symbol.dispose]();
    entry.shield?.[Symbol.dispose]();
    this.#clearProblem(entry);
    return this.#entries.delete(keyOf(vm, action));
  }

  async #store(): Promise<boolean> {
    const debts = Array.from(this.#entries.values(), ({ vm, debt }) => ({ vm, ...debt }));
    return await this.#pending.add(this.#o.file?.write(debts) ?? Promise.resolve(false));
  }

  /** virsh may start a guest and stop it again between two attempts. */
  #notice(vm: string, runstate: Runstate): void {
    this.#entries.get(keyOf(vm, "resume"))?.job.run();
    const entry = this.#entries.get(keyOf(vm, "start"));
    if (entry === undefined || !this.#isDue(entry)) return;
    if (entry.debt.guest !== undefined) entry.job.run();
    else if (runstate === Runstate.running) inBackground(this.cancel(vm, "start"));
  }

  async #attempt(entry: Entry): Promise<void> {
    const { vm, debt: { action }, problem } = entry;
    const { host, log } = this.#o;
    const backoffMs = Math.max(FIRST_RETRY_MS, 2 * entry.pauseMs);
    entry.pauseMs = RETRY_MS;
    if (!this.#isDue(entry)) return;
    if (entry.isInherited) return this.#reportIfDown(entry, msg`virtxd waits for the shared storage`);
    try {
      const facts = await host().inspect(vm);
      if (this.#isDue(entry)) await this.#act(entry, facts);
    } catch (error) {
      if (!this.#isDue(entry)) return;
      entry.pauseMs = Math.min(backoffMs, isAway(error) ? RETRY_MS : REFUSED_RETRY_MS);
      this.#reportIfDown(entry, errorDetail(error));
      if (entry.problem && !problem?.text.endsWith(errorMessage(error))) {
        logFailure(log, "warn", `cannot ${action} a guest that is owed yet`, error, { vm });
      }
    }
  }

  async #act(entry: Entry, facts: VmFacts): Promise<void> {
    const { vm, debt } = entry;
    const now = this.#o.clock();
    const verdict = judgeDebt(debt, facts, now);
    if (verdict === "forget") return await this.cancel(vm, debt.action);
    // If the VM's new host fails, high availability here may have to restart it.
    this.#shield(entry, facts.place === "here" && verdict !== "watch");
    if (verdict === "watch") {
      this.#clearProblem(entry);
      return await this.amend(vm, { outlivedAt: debt.outlivedAt ?? now });
    }
    if (facts.place === "here" && debt.action === "start") {
      await this.amend(vm, { guest: undefined, outlivedAt: undefined, isMoving: undefined });
    }
    if (!this.#isDue(entry)) return;
    if (verdict === "repay") await this.#repay(entry, facts);
    else if (verdict === "unready") this.report(vm, "start", msg`its guest has not begun to run`);
    else if (verdict === "maintenance") this.report(vm, "start", msg`its host is in maintenance`);
    else if (facts.place === "here") this.#clearProblem(entry);
  }

  async #repay(entry: Entry, facts: VmFacts): Promise<void> {
    const { vm, debt } = entry;
    const host = this.#o.host();
    if (facts.place === "elsewhere") await host.passOn(vm, facts.host, debt);
    else if (debt.action === "resume") await host.resume(vm, () => this.#isCurrent(entry));
    else {
      await host.start(vm, () => {
        if (!this.#isDue(entry)) throw new VirtxError("cancelled", msg`it was called off`);
      });
      // A stop that came at the last moment has found no guest, and has answered that the VM is off.
      if (entry.isCalledOff) return await host.stop(vm);
    }
    this.#o.log.info("a guest that was owed is back", { vm, job: debt.job });
    if (this.#isCurrent(entry)) await this.cancel(vm, debt.action);
  }

  /** A guest that was last seen well is no problem, whatever keeps this from looking at it. */
  #reportIfDown({ vm, debt }: Entry, why: MessageLike): void {
    const runstate = this.#o.runstateOf(vm);
    const isDown = debt.action === "resume"
      ? runstate === Runstate.paused
      : runstate === undefined || this.#isOff(vm);
    if (isDown) this.report(vm, debt.action, why);
  }

  #clearProblem(entry: Entry): void {
    entry.problem = undefined;
    this.#o.health?.clear(keyOf(entry.vm, entry.debt.action));
  }

  #shield(entry: Entry, isDown: boolean): void {
    const previous = entry.shield;
    const { action, mayStayOff } = entry.debt;
    entry.shield = isDown && action === "start" && !mayStayOff ? this.#o.shield(entry.vm) : undefined;
    previous?.[Symbol.dispose]();
  }

  #isCurrent(entry: Entry): boolean {
    return this.#entries.get(keyOf(entry.vm, entry.debt.action)) === entry;
  }

  #isDue(entry: Entry): boolean {
    const isHeld = this.#holds.has(keyOf(entry.vm, entry.debt.action));
    return this.#isCurrent(entry) && !isHeld && !this.#o.host().closing.aborted;
  }

  #isOff(vm: string): boolean {
    return OFF.some((runstate) => runstate === this.#o.runstateOf(vm));
  }
}

/** The problem of a guest that a job has not given back. @param job see {@link Debt} */
export function interruptionFault(
  vm: { readonly uuid: string; readonly name: string },
  state: "off" | "suspended" | "paused",
  job: string,
  why: MessageLike,
): Fault & { readonly reason: Message } {
  return {
    code: "guest_interrupted",
    subject: `vm:${vm.uuid}`,
    reason: msg`VM "${vm.name}" is still ${safe(state)} after ${safe(job)}: ${why}`,
    ...state === "paused" && { remedy: msg`Fix the cause; virtxd keeps trying to resume the guest` },
  };
}

/** A guest that ignores a shutdown may be paused for another job, so a VM can have a debt of each kind. */
function keyOf(vm: string, action: Action): string {
  return `owed ${action} ${vm}`;
}
