// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../std/clock.ts";
import type { Health } from "../diagnostics/health.ts";

/** This many uncaught errors within this time end the process. */
const ESCAPED_MAX = 10;
const ESCAPED_MS = 60_000;
/** The shortest time between two log lines about the same defect. */
const REPEAT_MS = 60_000;
/** The number of different defects for which that time is remembered. */
const KINDS_MAX = 100;

/** Counts the defects since the start, and has /readyz report them until the process ends. */
export class Defects {
  readonly #health: Health;
  readonly #clock: Clock;
  /** The errors that were counted. Several places can report the same one. */
  readonly #known = new WeakSet<object>();
  readonly #told = new Map<string, number>();
  #escaped: number[] = [];
  #count = 0;
  #since = "";

  constructor(health: Health, clock: Clock) {
    this.#health = health;
    this.#clock = clock;
  }

  /** The number of defects since the start. */
  get count(): number {
    return this.#count;
  }

  /** Counts a defect. Returns whether to log it: not if the same was logged just now. */
  note(message: string, error: unknown): boolean {
    const now = this.#clock();
    if (!this.#isKnown(error)) {
      this.#count++;
      this.#since ||= new Date(now).toISOString();
      const errors = this.#count === 1 ? "1 unexpected error" : `${this.#count} unexpected errors`;
      const reason = `${errors} since ${this.#since}: restart virtxd, and report them with its log`;
      this.#health.report("defects", { code: "internal_error", reason });
    }
    return this.#isNews(`${message}\n${error instanceof Error ? error.stack : error}`, now);
  }

  /** Counts an uncaught error. Returns whether there are too many to continue. */
  escaped(): boolean {
    const now = this.#clock();
    this.#escaped = [...this.#escaped.filter((at) => now - at < ESCAPED_MS), now];
    return this.#escaped.length >= ESCAPED_MAX;
  }

  #isKnown(error: unknown): boolean {
    if (typeof error !== "object" || error === null) return false;
    if (this.#known.has(error)) return true;
    this.#known.add(error);
    return false;
  }

  #isNews(kind: string, now: number): boolean {
    const told = this.#told.get(kind);
    if (told !== undefined && now - told < REPEAT_MS) return false;
    this.#told.delete(kind); // keeps the oldest first
    this.#told.set(kind, now);
    const [oldest] = this.#told.keys();
    if (this.#told.size > KINDS_MAX && oldest !== undefined) this.#told.delete(oldest);
    return true;
  }
}
