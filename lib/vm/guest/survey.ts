// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Clock } from "../../std/clock.ts";
import { Semaphore } from "../../std/semaphore.ts";

/** Fewer than libvirt's lane for queries has, so that a user's own request finds a place. */
const AT_ONCE = 2;

export interface SurveyOptions<Answer> {
  readonly ask: (vm: string) => Promise<Answer>;
  /** When to ask again. */
  readonly freshMs: (answer: Answer, vm: string) => number;
  /** How much longer an answer is used while there is no new one. */
  readonly graceMs: number;
  /** When to ask again after a failure. */
  readonly retryMs: number;
  /** A guest that cannot answer now is skipped, and stays due. */
  readonly canAnswer?: (vm: string) => boolean;
  /** A guest that turns out slow, and whose answer is undefined, is asked again among the slow ones. */
  readonly isSlow?: (vm: string) => boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Entry<Answer> {
  latest?: { readonly answer: Answer; readonly expiresAt: number };
  dueAt: number;
  /** Set while a prompt guest waits for others. Its answer does not age meanwhile. */
  waitsSince?: number | undefined;
  asking?: Promise<void> | undefined;
}

/** Caches the answers of many guests to one question. Slow guests only wait for each other. */
export class GuestSurvey<Answer> {
  readonly #o: SurveyOptions<Answer>;
  readonly #entries = new Map<string, Entry<Answer>>();
  readonly #prompt = new Semaphore(AT_ONCE);
  readonly #slow = new Semaphore(1);

  constructor(options: SurveyOptions<Answer>) {
    this.#o = options;
  }

  answerOf(vm: string): Answer | undefined {
    const { latest, waitsSince } = this.#entries.get(vm) ?? {};
    return latest && (waitsSince ?? this.#o.clock()) < latest.expiresAt ? latest.answer : undefined;
  }

  /** Makes a guest due at the next refresh. */
  expedite(vm: string): void {
    const entry = this.#entries.get(vm);
    if (entry) entry.dueAt = 0;
  }

  /** Also discards an answer that is on its way. */
  forget(vm: string): void {
    this.#entries.delete(vm);
  }

  /** Asks those of these guests that are due, and forgets all others. */
  async refresh(vms: readonly string[]): Promise<void> {
    const wanted = new Set(vms);
    for (const vm of this.#entries.keys()) if (!wanted.has(vm)) this.forget(vm);
    await Promise.all(vms.map((vm) => {
      const entry = this.#entries.getOrInsert(vm, { dueAt: 0 });
      if (this.#o.clock() >= entry.dueAt) entry.asking ??= this.#askInTurn(vm, entry);
      return entry.asking;
    }));
  }

  async #askInTurn(vm: string, entry: Entry<Answer>): Promise<void> {
    const isSlow = (): boolean => this.#o.isSlow?.(vm) ?? false;
    try {
      if (!isSlow()) {
        entry.waitsSince = this.#o.clock();
        // Another survey may have found it slow by its turn.
        const isDone = await this.#prompt.run(async () => !isSlow() && await this.#ask(vm, entry, isSlow));
        entry.waitsSince = undefined;
        if (isDone) return;
        entry.dueAt = 0; // it may be unable to answer at its next turn
      }
      await this.#slow.run(() => this.#ask(vm, entry));
    } finally {
      entry.asking = undefined;
    }
  }

  /** @returns false if the guest gave no answer, and gets another chance */
  async #ask(vm: string, entry: Entry<Answer>, mayRetry?: () => boolean): Promise<boolean> {
    const { ask, freshMs, graceMs, retryMs, clock, log } = this.#o;
    try {
      if (this.#entries.get(vm) !== entry || this.#o.canAnswer?.(vm) === false) return true;
      entry.dueAt = Infinity; // unless it is expedited meanwhile
      // V8 would keep a guest's whole XML for each substring of it in the answer.
      const answer = structuredClone(await ask(vm));
      if (answer === undefined && mayRetry?.()) return false;
      const staleAt = clock() + freshMs(answer, vm);
      entry.dueAt = Math.min(entry.dueAt, staleAt);
      entry.latest = { answer, expiresAt: staleAt + graceMs };
    } catch (error) {
      entry.dueAt = clock() + retryMs;
      unlessDefect(log, "cannot ask a guest", { vm })(error);
    }
    return true;
  }
}
