// SPDX-License-Identifier: GPL-2.0-or-later
/** Carries the rules of model/hold out on this host. It touches neither /vms nor libvirt, which may hang. */
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { GuestHold, type HeldState, type HoldAction } from "../../model/hold/guest_hold.ts";
import { isRenewing, isWilling } from "../../model/hold/promises.ts";
import { deadAfterS, missedAfterMs } from "../../model/lease.ts";
import type { Libc } from "../../posix/libc.ts";
import { monotonicS } from "../../posix/monotonic.ts";
import { SIGKILL } from "../../posix/symbols.ts";
import { inBackground } from "../../std/background.ts";
import type { HeldGuest, HoldFiles, HoldPlan, HoldState, ProcessId } from "./hold_files.ts";
import type { HoldMessage, HoldSocket } from "./messages.ts";
import { guestStatus, guestStatuses, isAlive, processId } from "./processes.ts";
import {
  changeLeases,
  joinLockspace,
  OTHER_VERSION,
  type SanlockStatus,
  sanlockStatus,
} from "./sanlock_client.ts";
import { WatchdogExpiry } from "./wdmd.ts";

/** The pauses between two steps: while renewals are late, and at most. */
const ALERT_PAUSE_S = 0.5;
const IDLE_PAUSE_S = 10;

export interface HolderOptions {
  readonly files: HoldFiles;
  /** Undefined on a host without an address. */
  readonly socket: HoldSocket | undefined;
  readonly service: ProcessId;
  readonly libc: Libc;
  readonly log: Logger;
}

export class Holder {
  readonly #o: HolderOptions;
  readonly #rules: GuestHold<number>;
  readonly #watchdog = new WatchdogExpiry();
  /** Tells the answers to this process from older ones. */
  readonly #nonce = crypto.randomUUID();
  /** The guests that are held or about to be, by their pids. */
  readonly #guests = new Map<number, HeldGuest>();
  /** The guests for which a call to sanlock is under way. */
  readonly #busy = new Set<number>();
  readonly #lost = new Set<number>();
  #troubledAtS = -Infinity;
  #usesWatchdog = true;
  #isJoining = false;
  #state: HoldState;

  /** @param plan is replaced as virtxd renews it. Its timing stays */
  constructor(options: HolderOptions, public plan: HoldPlan) {
    this.#o = options;
    this.#rules = new GuestHold(plan.timing);
    this.#state = { guests: [], ...options.files.state.read(), service: options.service };
    for (const guest of this.#state.guests) this.#guests.set(guest.pid, guest);
    // The expiry of the process that held them cannot be moved.
    this.#rules.giveUp(this.#guests.keys());
    options.files.state.write(this.#state);
  }

  /** Whether the process can end without harm to this host. */
  get isIdle(): boolean {
    return this.#rules.guests.size === 0 && this.#rules.expiresAtS === undefined;
  }

  /** Has the next steps kill all guests that are held. */
  giveUp(): void {
    this.#rules.giveUp([...this.#rules.guests]);
  }

  /** Takes a message, and returns the answer to it. */
  hear(message: HoldMessage): HoldMessage | undefined {
    const { echo } = message;
    if (message.kind === "answer") {
      if (message.isPromised && echo[0] === this.#nonce) this.#rules.promised(message.host, echo[1]);
      return undefined;
    }
    const isPromised = message.terms !== undefined && this.#promise(message.terms);
    return { kind: "answer", echo, host: this.plan.host, isPromised, isHolding: !this.isIdle };
  }

  /** @returns the seconds until the next step is due */
  async step(): Promise<number> {
    const { timing, peers } = this.plan;
    // Only a status from after the end of a call shows its effect.
    const busy = new Set(this.#busy);
    const status = await sanlockStatus().catch(() => undefined);
    const nowS = monotonicS();
    const renewalAgeS = status?.renewedAtS && nowS - status.renewedAtS;
    const isWell = isRenewing(renewalAgeS, timing);
    if (!isWell) this.#troubledAtS = nowS;
    this.#usesWatchdog = status?.usesWatchdog ?? this.#usesWatchdog;
    const actions = this.#rules.step(nowS, {
      renewalAgeS,
      isOutside: status?.isOutside ?? false,
      peers: peers.map(({ host }) => host),
      workers: status?.workers ?? 0,
      candidates: () => status ? this.#candidates(status) : [],
      stateOf: (pid) => this.#stateOf(pid, busy.has(pid) ? undefined : status),
    });
    await this.#carryOut(actions, nowS);
    if (!isWell || !this.isIdle) return ALERT_PAUSE_S;
    return Math.min(IDLE_PAUSE_S, missedAfterMs(timing) / 1_000 - (renewalAgeS ?? 0) + ALERT_PAUSE_S);
  }

  /** The promise is in the file before it is given, so that it binds virtxd and outlasts this process. */
  #promise({ ids, forS }: { readonly ids: number; readonly forS: number }): boolean {
    const { timing } = this.plan;
    const nowS = monotonicS();
    if (ids < this.plan.ids || forS > deadAfterS(timing)) return false;
    if (!isWilling(this.#troubledAtS, nowS, timing)) return false;
    // Rounded up, so that many questions cost one write a second.
    const promisedAtS = Math.ceil(nowS);
    if (promisedAtS !== this.#state.promisedAtS) this.#store({ promisedAtS });
    return true;
  }

  #candidates({ processes }: SanlockStatus): readonly number[] {
    const { preferred } = this.plan;
    const rankOf = (vm: string): number => preferred.includes(vm) ? preferred.indexOf(vm) : preferred.length;
    return guestStatuses().toSorted((a, b) => rankOf(a.vm) - rankOf(b.vm))
      .flatMap(({ vm, pid, statusFile, state, isMigrating }) => {
        const leases = processes.get(pid) ?? [];
        const process = processId(this.#o.libc, pid);
        const isLeased = leases.length > 0 && leases.every(({ isOurs }) => isOurs);
        if (!process || !isLeased || state !== "running" || isMigrating) return [];
        if (!this.#rules.guests.has(pid)) this.#guests.set(pid, { ...process, vm, statusFile, leases });
        return [pid];
      });
  }

  /** @param status undefined if it says nothing about this guest */
  #stateOf(pid: number, status: SanlockStatus | undefined): HeldState {
    const guest = this.#guests.get(pid);
    if (guest === undefined || !isAlive(this.#o.libc, guest)) return "exited";
    if (status === undefined) return "busy";
    const keys = status.processes.get(pid)?.map(({ key }) => key);
    // sanlock forgets its processes when it restarts.
    if (keys === undefined) return "lost";
    if (guest.leases.every(({ key }) => keys.includes(key))) return "leased";
    if (keys.length > 0 || this.#lost.has(pid)) return "lost";
    return guestStatus(guest.statusFile)?.state === "paused" ? "paused" : "released";
  }

  async #carryOut(actions: readonly HoldAction<number>[], nowS: number): Promise<void> {
    const guestsOf = (kind: "kill" | "release" | "acquire"): readonly HeldGuest[] =>
      actions.flatMap((action) => action.kind === kind && this.#guests.get(action.guest) || []);
    // The kills come first, since nothing that fails may keep them back.
    const killed = guestsOf("kill");
    for (const { pid } of killed) this.#o.libc.kill(pid, SIGKILL);
    const wasHolding = this.#state.guests.length > 0;
    for (const action of actions) {
      if (action.kind === "ask") this.#ask(action.peers, nowS);
      else if (action.kind === "join") inBackground(this.#join());
      else if (action.kind === "arm" && !await this.#arm(action.expiresAtS, wasHolding)) return;
    }
    this.#record(nowS, killed);
    // A process that was stopped may get here late. Its next step then finds the guests under their leases.
    if (monotonicS() < (this.#rules.expiresAtS ?? -Infinity)) {
      for (const guest of guestsOf("release")) inBackground(this.#call("release", guest));
    }
    for (const guest of guestsOf("acquire")) inBackground(this.#call("acquire", guest));
  }

  #ask(hosts: readonly string[], nowS: number): void {
    const { peers, ids, timing } = this.plan;
    const terms = { ids, forS: deadAfterS(timing) };
    const asked = new Set(hosts);
    for (const { host, address } of peers) {
      if (!asked.has(host) || address === undefined || this.#o.socket === undefined) continue;
      inBackground(this.#o.socket.send({ kind: "question", echo: [this.#nonce, nowS], terms }, address));
    }
  }

  /** If wdmd fails, no guest is held. Those that still have their leases are left to sanlock. */
  async #arm(expiresAtS: number | undefined, wasHolding: boolean): Promise<boolean> {
    try {
      if (expiresAtS === undefined) await this.#watchdog.clear();
      else if (this.#usesWatchdog) await this.#watchdog.set(expiresAtS);
      return true;
    } catch (error) {
      logFailure(this.#o.log, "error", "cannot set the watchdog", error);
      if (wasHolding) this.giveUp();
      else this.#rules.withdraw();
      return false;
    }
  }

  async #join(): Promise<void> {
    if (this.#isJoining) return;
    this.#isJoining = true;
    await joinLockspace(this.plan.place, this.plan.timing.ioTimeoutS).finally(() => this.#isJoining = false);
  }

  async #call(verb: "release" | "acquire", { pid, vm, leases }: HeldGuest): Promise<void> {
    this.#busy.add(pid);
    const result = await changeLeases(verb, pid, leases).finally(() => this.#busy.delete(pid));
    if (result !== OTHER_VERSION) return;
    this.#lost.add(pid);
    this.#o.log.error("somebody else has had a lease of a held guest", { vm });
  }

  /** Stores which guests are held, and logs what has changed. */
  #record(nowS: number, killedNow: readonly HeldGuest[]): void {
    const { log } = this.#o;
    const { guests: pids, expiresAtS } = this.#rules;
    for (const pid of this.#guests.keys()) {
      if (pids.has(pid)) continue;
      this.#guests.delete(pid);
      this.#lost.delete(pid);
    }
    const guests = [...this.#guests.values()];
    const wasHolding = this.#state.guests.length > 0;
    if (guests.length === 0 && !wasHolding) return;
    const before = wasHolding && this.#state.hold || { beganAtS: nowS, held: [], killed: [] };
    const held = [...new Set([...before.held, ...guests.map(({ vm }) => vm)])];
    const killed = [...new Set([...before.killed, ...killedNow.map(({ vm }) => vm)])];
    const endedAtS = guests.length === 0 ? nowS : undefined;
    this.#store({ guests, hold: { beganAtS: before.beganAtS, endedAtS, expiresAtS, held, killed } });
    for (const vm of held.slice(before.held.length)) log.warn("holding a guest without its leases", { vm });
    for (const vm of killed.slice(before.killed.length)) log.error("killed a held guest", { vm });
    if (endedAtS) log.info("the hold is over", { seconds: Math.round(endedAtS - before.beganAtS) });
  }

  #store(change: Partial<HoldState>): void {
    const state = { ...this.#state, ...change };
    this.#o.files.state.write(state);
    this.#state = state;
  }
}
