// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../diagnostics/defect.ts";
import type { HaEvent, HaStatus } from "../../../model/cluster/ha.ts";
import { inBackground } from "../../../std/background.ts";
import { Coalescer } from "../../../std/coalescer.ts";
import { regularly } from "../../../std/regularly.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { step } from "../model/decide/step.ts";
import { INITIAL_STATE, type State } from "../model/decide/types.ts";
import { BrokenMigrations } from "./execute/broken_migrations.ts";
import { Executor } from "./execute/executor.ts";
import { Upkeep } from "./execute/upkeep.ts";
import { type ObservedState, Observer } from "./observe/observer.ts";
import type { HaParts } from "./observe/parts.ts";
import { Report } from "./report.ts";

const STEP_MS = 1_000;
/** The pause between looks during the few seconds in which a proof is expected. */
const QUICK_MS = 200;
/** How long the status waits for a new look. */
const STATUS_MS = 3_000;

/** Looks, decides and acts once a second, as long as some VM has a record. */
export class HaLoop implements Disposable {
  readonly #o: HaParts;
  readonly #now: () => number;
  readonly #observer: Observer;
  readonly #executor: Executor;
  readonly #upkeep: Upkeep;
  readonly #migrations: BrokenMigrations;
  readonly #report: Report;
  readonly #rounds = new Coalescer<"all">(() => this.#round());
  #state: State = INITIAL_STATE;
  #sight: ObservedState | undefined;
  /** The last sight as a member of the lockspace. */
  #clear: { readonly sight: ObservedState; readonly at: number } | undefined;
  #beat: Disposable | undefined;
  #wake: ReturnType<typeof setTimeout> | undefined;
  #isDisposed = false;

  /** @param now the monotonic clock of the decision core */
  constructor(parts: HaParts, emit: (event: HaEvent) => void, now = () => performance.now()) {
    this.#o = parts;
    this.#now = now;
    this.#observer = new Observer(parts);
    this.#executor = new Executor(parts, () => this.#soon());
    this.#upkeep = new Upkeep(parts, this.#executor);
    this.#migrations = new BrokenMigrations(parts, this.#executor);
    this.#report = new Report(parts, emit);
  }

  get isRunning(): boolean {
    return this.#beat !== undefined;
  }

  /** Whether an action is under way. */
  get isActing(): boolean {
    return this.#executor.underWay.size > 0;
  }

  /** What the last step has found. */
  get lastStatus(): HaStatus {
    return this.#report.status;
  }

  run(): void {
    if (!this.#isDisposed) this.#beat ??= regularly(STEP_MS, () => this.#soon());
    this.#soon();
  }

  /** Begins no further action. Those under way end with the operations of the VMs. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#rest();
  }

  /** See {@link Observer.sweepSoon}. */
  sweepSoon(): void {
    this.#observer.sweepSoon();
  }

  async status(): Promise<HaStatus> {
    if (await settlesWithin(STATUS_MS, this.#rounds.run("all"))) return this.lastStatus;
    const objection = "the storage or sanlock is slow; showing the last known state";
    return { ...this.lastStatus, objection };
  }

  /** Takes a new look at all records. */
  async look(): Promise<ObservedState | undefined> {
    this.sweepSoon();
    await this.#rounds.run("all");
    return this.#sight;
  }

  /** See HaService.wantsFence. */
  wantsFence(host: string, blindMs = 0): boolean {
    const sight = this.#clear && this.#now() - this.#clear.at < blindMs ? this.#clear.sight : this.#sight;
    const { member, frozenUntil = -Infinity, vms = [] } = sight?.observation ?? {};
    if (member === undefined || frozenUntil > performance.now()) return false;
    return vms.some(({ uuid, record }) => {
      const { policy, unfit } = sight?.found.get(uuid)?.value ?? {};
      const isMovable = policy?.class === "anywhere" && unfit === undefined;
      return isMovable && record.host === host && record.desired === "running" &&
        record.phase !== "failed" && record.phase !== "released";
    });
  }

  #soon(): void {
    if (this.isRunning) inBackground(this.#rounds.run("all"));
  }

  #rest(): void {
    this.#beat?.[Symbol.dispose]();
    this.#beat = undefined;
    clearTimeout(this.#wake);
  }

  async #round(): Promise<void> {
    try {
      // What was seen of a VM during its action is outdated, even if the action has ended by now.
      const acting = new Set(this.#executor.underWay);
      const sight = await this.#observer.look();
      if (!this.#isDisposed) this.#step(sight, acting);
    } catch (error) {
      logFailure(this.#o.log, "error", "high availability has failed to decide", error);
    }
  }

  #step(sight: ObservedState, acting: ReadonlySet<string>): void {
    const vms = sight.observation.vms.map((vm) => acting.has(vm.uuid) ? { ...vm, isBusy: true } : vm);
    const now = this.#now();
    const { state, actions } = step(this.#state, { ...sight.observation, vms }, now);
    this.#state = state;
    this.#sight = sight;
    if (sight.observation.member) this.#clear = { sight, at: now };
    for (const action of actions) this.#executor.begin(action, sight);
    this.#migrations.follow(sight, state, now);
    this.#upkeep.follow(sight);
    this.#report.take(sight, state, (vm) => this.#executor.failure(vm));
    clearTimeout(this.#wake);
    const waitMs = Math.min(state.wakeAt - now, this.#observer.isProofDue ? QUICK_MS : STEP_MS);
    if (waitMs < STEP_MS) this.#wake = setTimeout(() => this.#soon(), waitMs + 1);
    if (![...this.#o.records.known.values()].some(({ value, flaw }) => value ?? flaw)) this.#rest();
  }
}
