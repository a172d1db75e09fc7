// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

/** The abort reason of the client's signal after Ctrl-C. */
export class Interrupted extends Error {
  override readonly name = "Interrupted";

  /** @param isExplained whether the user has been told what this means for the command */
  constructor(readonly isExplained = false) {
    super("interrupted");
  }
}

/** Whether a command that runs until it is stopped has ended normally: by Ctrl-C or --timeout. */
export function isEndOfWatching(error: unknown, signal: AbortSignal): boolean {
  return signal.aborted && error === signal.reason &&
    (error instanceof Interrupted || (error instanceof VirtxError && error.kind === "timeout"));
}

/** Signals that ask this program to end: Ctrl-C, and the default of kill(1). */
export type EndingSignal = "SIGINT" | "SIGTERM";

/**
 * Combines Ctrl-C, SIGTERM and the time limit in one abort signal. A command can handle the first two itself.
 */
export class Interrupts implements Disposable {
  readonly #ended = new AbortController();
  readonly #held = new DisposableStack();
  #handler: ((signal: EndingSignal) => void) | undefined;

  /** @param timeoutMs undefined for no limit */
  constructor(timeoutMs: number | undefined) {
    this.#listen("SIGINT");
    this.#listen("SIGTERM");
    if (timeoutMs !== undefined) {
      const late = new VirtxError("timeout", `Timed out after ${timeoutMs / 1000} s (--timeout)`);
      const timer = setTimeout(() => this.#ended.abort(late), timeoutMs);
      this.#held.defer(() => clearTimeout(timer));
    }
  }

  /** Aborted with {@link Interrupted}, or with a VirtxError `timeout`. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Calls the handler on Ctrl-C and SIGTERM instead of aborting, until disposed. */
  divert(handler: (signal: EndingSignal) => void): Disposable {
    const before = this.#handler;
    this.#handler = handler;
    return { [Symbol.dispose]: () => this.#handler = before };
  }

  /** Aborts the signal as Ctrl-C does. For handlers, once the user wants to leave. */
  abort(): void {
    this.#ended.abort(new Interrupted());
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }

  #listen(signal: EndingSignal): void {
    const listener = () => this.#handler === undefined ? this.abort() : this.#handler(signal);
    Deno.addSignalListener(signal, listener);
    this.#held.defer(() => Deno.removeSignalListener(signal, listener));
  }
}
