// SPDX-License-Identifier: GPL-2.0-or-later
import { type CLibrary, openLibc } from "./open_libc.ts";

/** From <signal.h>, the same on x86-64 and arm64. */
const SIG_BLOCK = 0;
const SIGUSR1 = 10;
const SIGSET_WORDS = 16;
const SIGUSR1_BIT = 1n << BigInt(SIGUSR1 - 1);

const SYMBOLS = {
  pthread_sigmask: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  sigtimedwait: { parameters: ["buffer", "pointer", "buffer"], result: "i32" },
} as const;

/** SIGUSR1, kept pending instead of being delivered, so that no handler of the runtime sees it. */
export class BlockedSigusr1 implements Disposable {
  readonly #libc: CLibrary<typeof SYMBOLS> = openLibc(SYMBOLS);
  readonly #set = new BigUint64Array(SIGSET_WORDS).fill(SIGUSR1_BIT, 0, 1);

  /** Blocks it in this thread, and in what that starts or executes. Returns whether it was blocked before. */
  block(): boolean {
    const before = new BigUint64Array(SIGSET_WORDS);
    this.#libc.symbols.pthread_sigmask(SIG_BLOCK, this.#set, before);
    return ((before[0] ?? 0n) & SIGUSR1_BIT) !== 0n;
  }

  /** Returns whether it has arrived since the last call. It does not wait. */
  take(): boolean {
    const noTimeout = new BigInt64Array(2);
    return this.#libc.symbols.sigtimedwait(this.#set, null, noTimeout) === SIGUSR1;
  }

  [Symbol.dispose](): void {
    this.#libc[Symbol.dispose]();
  }
}
