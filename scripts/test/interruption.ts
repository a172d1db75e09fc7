// SPDX-License-Identifier: GPL-2.0-or-later
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** A signal to the process group arrives twice, because `deno task` passes it on too. */
const ECHO_MS = 2_000;

/**
 * Turns the first signal that would end this process into an abort, so that the runner can end its parts
 * before it ends itself. A later signal ends it at once.
 */
export class Interruption implements Disposable {
  readonly #controller = new AbortController();
  readonly #listeners = new DisposableStack();

  constructor() {
    for (const name of SIGNALS) {
      const interrupt = (): void => {
        Deno.unrefTimer(setTimeout(() => this.#listeners.dispose(), ECHO_MS));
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
