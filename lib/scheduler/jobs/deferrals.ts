// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import type { Fault, Health } from "../../diagnostics/health.ts";
import { errorDetail } from "../../model/error.ts";
import type { MessageLike } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import { RETRY_MS, retryDelayMs, type Setback, setbackOf } from "./retries.ts";
import { nextRunOf, type Recurrence } from "./timing.ts";

/** Before when some work is not due, and by which rule. Times are UTC milliseconds. */
interface Deferral {
  rule: Recurrence;
  readonly from: number;
  readonly until: number;
  /** How the last attempts have ended, unless the last one succeeded. */
  readonly setbacks?: { readonly kind: Setback; readonly count: number; readonly reason: MessageLike };
}

/** Keeps scheduled work waiting until it is due or its rule changes. Retries it, and reports its failures. */
export class Deferrals {
  /** By the cause in Health. */
  readonly #deferrals = new Map<string, Deferral>();

  constructor(private readonly o: { readonly clock: Clock; readonly health?: Health | undefined }) {}

  isDeferred(cause: string, rule: Recurrence): boolean {
    const deferral = this.#deferrals.get(cause);
    const now = this.o.clock();
    // The clock may have been set back.
    if (deferral === undefined || now < deferral.from || now >= deferral.until) return false;
    if (deferral.rule !== rule && JSON.stringify(deferral.rule) !== JSON.stringify(rule)) return false;
    deferral.rule = rule;
    return true;
  }

  /** What the last attempt has collided with, if that is how it ended. */
  collisionOf(cause: string): MessageLike | undefined {
    const setbacks = this.#deferrals.get(cause)?.setbacks;
    return setbacks?.kind === "failed" ? undefined : setbacks?.reason;
  }

  /** Whether the last attempt has failed, so that the work is reported already. */
  hasFailed(cause: string): boolean {
    return this.#deferrals.get(cause)?.setbacks?.kind === "failed";
  }

  /**
   * @param run returns when it is due again, or undefined if it is still due
   * @param onFailure returns the problem, which lasts until an attempt succeeds. A collision is no failure
   */
  async unlessDeferred(
    cause: string,
    rule: Recurrence,
    run: () => Promise<number | undefined>,
    onFailure: (error: unknown) => Fault | undefined,
  ): Promise<void> {
    const { clock, health } = this.o;
    if (this.isDeferred(cause, rule)) return;
    const began = clock();
    // So that forget finds work that is under way, which then leaves nothing behind.
    const previous = this.#deferrals.get(cause) ?? { rule, from: began, until: began };
    this.#deferrals.set(cause, previous);
    try {
      const until = await run();
      if (until === undefined || !this.#deferrals.has(cause)) return;
      this.#deferrals.set(cause, { rule, from: clock(), until });
      health?.clear(cause);
    } catch (error) {
      if (isDefect(error)) throw error;
      if (!this.#deferrals.has(cause)) return;
      const now = clock();
      const kind = setbackOf(error);
      const count = previous.setbacks?.kind === kind ? previous.setbacks.count + 1 : 1;
      const until = now + retryDelayMs(kind, count, (nextRunOf(rule, now) ?? now + RETRY_MS) - now);
      const setbacks = { kind, count, reason: errorDetail(error) };
      this.#deferrals.set(cause, { rule, from: now, until, setbacks });
      const fault = kind === "failed" ? onFailure(error) : undefined;
      if (fault) health?.report(cause, fault);
    }
  }

  /** Drops work that is no longer wanted, with its problem. */
  forget(cause: string): void {
    this.#deferrals.delete(cause);
    this.o.health?.clear(cause);
  }
}
