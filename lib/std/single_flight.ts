// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Runs a task once at a time. Callers that come during a run share that run, although it began before their
 * call. A Coalescer gives them a later one instead.
 */
export class SingleFlight<T> {
  readonly #task: () => Promise<T>;
  #running: Promise<T> | undefined;

  constructor(task: () => Promise<T>) {
    this.#task = task;
  }

  /** The run that is under way, or undefined if there is none. */
  get running(): Promise<T> | undefined {
    return this.#running;
  }

  /** Resolves or rejects with the run that is under way, or else with a new one. */
  run(): Promise<T> {
    return this.#running ??= this.#task().finally(() => this.#running = undefined);
  }
}
