// SPDX-License-Identifier: GPL-2.0-or-later
import { print } from "../../../scripts/progress.ts";

/** What a fault excuses while it lasts. */
export interface Excuses {
  /** Whether work may fail or be late. A collision with other work never may. */
  readonly isOutage: boolean;
  /** The problem codes that may be notified. */
  readonly codes: readonly string[];
}

interface Period extends Excuses {
  readonly began: number;
  ended: number;
}

/** The course of a soak: when it had which fault, what work was seen, and what went wrong. */
export class Journal {
  readonly violations: string[] = [];
  /** How often each kind of work was seen to succeed. */
  readonly tally = new Map<string, number>();
  readonly #began = Date.now();
  readonly #periods: Period[] = [];
  readonly #reported = new Set<string>();

  constructor(private readonly write: (text: string) => void = print) {}

  note(text: string): void {
    this.write(`  ${this.timeOf(Date.now())}  ${text}\n`);
  }

  /** Records and prints a violation, once for each key. */
  violation(text: string, key: string = text): void {
    if (this.#reported.has(key)) return;
    this.#reported.add(key);
    this.violations.push(`${this.timeOf(Date.now())}  ${text}`);
    this.note(`VIOLATION: ${text}`);
  }

  count(what: string): void {
    this.tally.set(what, (this.tally.get(what) ?? 0) + 1);
  }

  /** Begins a fault's period, which lasts until the result is disposed. */
  excuse(excuses: Excuses): Disposable {
    const period = { ...excuses, began: Date.now(), ended: Infinity };
    this.#periods.push(period);
    return { [Symbol.dispose]: () => period.ended = Date.now() };
  }

  /** The faults that lasted at some time between two others, which are UTC milliseconds. */
  excusesBetween(from: number, to: number): readonly Excuses[] {
    return this.#periods.filter(({ began, ended }) => began <= to && ended >= from);
  }

  hadOutage(from: number, to: number = from): boolean {
    return this.excusesBetween(from, to).some(({ isOutage }) => isOutage);
  }

  /** Minutes and seconds since the soak began. */
  timeOf(time: number): string {
    const seconds = Math.max(0, Math.round((time - this.#began) / 1_000));
    return [Math.floor(seconds / 60), seconds % 60].map((part) => String(part).padStart(2, "0")).join(":");
  }
}
