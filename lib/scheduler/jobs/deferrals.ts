// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import type { Fault, Health } from "../../diagnostics/health.ts";
import type { Clock } from "../../std/clock.ts";

/** How long after a failure the next attempt comes, at most. */
export const RETRY_MS = 900_000;

/** The rule of some work, and before when nothing is due by that. */
interface Deferral {
  readonly rule: string;
  readonly until: number;
}

/** Keeps scheduled work waiting until it is due or its rule changes. Reports and retries its failures. */
export class Deferrals {
  /** By the cause in Health. */
  readonly #deferrals = new Map<string, Deferral>();

  constructor(private readonly o: { readonly clock: Clock; readonly health?: Health | undefined }) {}

  /**
   * @param run returns when it is due again, or undefined if it is still due
   * @param onFailure returns the problem, which lasts until an attempt succeeds
   */
  async unlessDeferred(
    cause: string,
    rule: { readonly everyMs?: number; readonly name?: string },
    run: () => Promise<number | undefined>,
    onFailure: (error: unknown) => Fault,
  ): Promise<void> {
    const { clock, health } = this.o;
    const { everyMs = RETRY_MS } = rule;
    const text = JSON.stringify(rule);
    const deferral = this.#deferrals.get(cause);
    const leftMs = deferral?.rule === text ? deferral.until - clock() : 0;
    if (leftMs > 0 && leftMs <= everyMs) return; // the clock may have been set back
    try {
      const until = await run();
      if (until === undefined) return;
      this.#deferrals.set(cause, { rule: text, until });
      health?.clear(cause);
    } catch (error) {
      if (isDefect(error)) throw error;
      this.#deferrals.set(cause, { rule: text, until: clock() + Math.min(RETRY_MS, everyMs) });
      const fault = onFailure(error);
      health?.report(cause, fault);
    }
  }

  /** Drops work that is no longer wanted, with its problems. */
  forget(isGone: (cause: string) => boolean): void {
    for (const cause of this.#deferrals.keys()) {
      if (!isGone(cause)) continue;
      this.#deferrals.delete(cause);
      this.o.health?.clear(cause);
    }
  }
}
