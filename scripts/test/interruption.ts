// SPDX-License-Identifier: GPL-2.0-or-later
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Turns the first signal that would end this process into an abort, so that the runner can end its parts
 * before it ends itself. A second signal ends it at once.
 */
export class Interruption implements Disposable {
  readonly #controller = new AbortController();
  readonly #listeners = new DisposableStack();

  constructor() {
    for (const name of SIGNALS) {
      const interrupt = (): void => {
        this.#listeners.dispose();
        this.#controller.abort(new Error(`The run was interrupted by ${name}`));
      };
      Deno.addSignalListener(name, interrupt);
      this.#listeners.defer(() => Deno.removeSignalListener(name, interrupt));
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }
}
