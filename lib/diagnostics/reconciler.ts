// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { regularly } from "../std/regularly.ts";
import { SingleFlight } from "../std/single_flight.ts";
import { settlesWithin } from "../std/timeout.ts";
import { unlessDefect } from "./defect.ts";
import type { Fault, Health } from "./health.ts";
import type { Logger } from "./log.ts";

const WAIT_MS = 1_500;

/** What each host does with the cluster objects of one kind. */
export interface Reconciled<Spec, Status> {
  /** For the log: "a pool". */
  readonly called: string;
  /** @param isStart the storage is there, but refuses requests until the recovery ends */
  readonly read: (isStart: boolean) => Promise<readonly Spec[]>;
  /** Unique among all kinds. An object whose identity changes counts as a new one. */
  readonly identity: (spec: Spec) => string;
  /** Applies or checks an object on this host. Must be idempotent. Fields that it omits keep their values. */
  readonly reconcile: (spec: Spec) => Promise<Status>;
  /** The status before the first answer, and when an answer takes longer than `silentMs`. */
  readonly silent: Status;
  readonly problem: (spec: Spec, status: Status) => string | undefined;
  /** How the problem is listed. */
  readonly listedAs: (spec: Spec, status: Status) => Omit<Fault, "reason">;
  /** Polls only while an object is known, and learns of the first one when its status is asked for. */
  readonly isLazy?: boolean;
  readonly times: { readonly lookMs: number; readonly silentMs: number };
  readonly health?: Health | undefined;
  readonly log: Logger;
}

interface Entry<Spec, Status> {
  spec: Spec;
  status: Status;
  readonly runs: SingleFlight<void>;
}

/**
 * Keeps this host's status of each object, and reports problems to /readyz and the log. An object that hangs
 * delays no other.
 */
export class Reconciler<Spec extends { readonly name: string }, Status> implements Disposable {
  readonly #o: Reconciled<Spec, Status>;
  readonly #entries = new Map<string, Entry<Spec, Status>>();
  readonly #rounds = new SingleFlight(async () => {
    await this.#read(false);
    for (const { runs } of this.#entries.values()) if (!runs.running) inBackground(runs.run());
  });
  #job: Disposable | undefined;
  #isDisposed = false;

  constructor(options: Reconciled<Spec, Status>) {
    this.#o = options;
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#job?.[Symbol.dispose]();
  }

  /** Learns which objects exist. If that fails, the known ones stay. */
  async start(): Promise<void> {
    await this.#read(true);
  }

  async #read(isStart: boolean): Promise<void> {
    const { read, called, isLazy, times, log } = this.#o;
    await read(isStart).then((specs) => this.#learn(specs), unlessDefect(log, `cannot read ${called}`));
    if (this.#isDisposed || (isLazy && this.#entries.size === 0)) {
      this.#job?.[Symbol.dispose]();
      this.#job = undefined;
    } else this.#job ??= regularly(times.lookMs, () => this.#rounds.run());
  }

  /** Reconciles all objects now. After {@link WAIT_MS} it returns the last that is known. */
  async statuses(): Promise<readonly { readonly spec: Spec; readonly status: Status }[]> {
    const running = () => Promise.all(Array.from(this.#entries.values(), ({ runs }) => runs.running));
    await settlesWithin(WAIT_MS, this.#rounds.run().then(running));
    return [...this.#entries.values()];
  }

  /** The last that is known, without asking. */
  get known(): readonly { readonly spec: Spec; readonly status: Status }[] {
    return [...this.#entries.values()];
  }

  /** What is wrong with an object on this host now. */
  async problemOf(name: string): Promise<string | undefined> {
    const found = (await this.statuses()).find(({ spec }) => spec.name === name);
    return found && this.#o.problem(found.spec, found.status);
  }

  #learn(specs: readonly Spec[]): void {
    const { identity, silent, health } = this.#o;
    const found = new Map(specs.map((spec) => [identity(spec), spec]));
    for (const id of this.#entries.keys()) if (!found.has(id) && this.#entries.delete(id)) health?.clear(id);
    for (const [id, spec] of found) {
      const entry: Entry<Spec, Status> = this.#entries.get(id) ??
        { spec, status: silent, runs: new SingleFlight(() => this.#reconcile(id, entry)) };
      entry.spec = spec;
      this.#entries.set(id, entry);
    }
  }

  async #reconcile(id: string, entry: Entry<Spec, Status>): Promise<void> {
    const { called, reconcile, silent, problem, times, health, log } = this.#o;
    const note = (status: Status) => {
      entry.status = { ...entry.status, ...status };
      if (this.#entries.get(id) !== entry) return; // it was deleted
      const reason = problem(entry.spec, entry.status);
      if (reason === undefined) health?.clear(id);
      else if (health?.report(id, { ...this.#o.listedAs(entry.spec, entry.status), reason })) {
        log.warn(`${called} needs attention`, { reason });
      }
    };
    const status = reconcile(entry.spec);
    if (!await settlesWithin(times.silentMs, status)) note(silent);
    note(await status);
  }
}
