// SPDX-License-Identifier: GPL-2.0-or-later
/** How long to wait for a lock. Without a signal, there is no limit. */
export interface LockWait {
  /** Ends the wait with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Lets one task at a time through, in order of arrival. */
export class Mutex {
  #tail: Promise<void> = Promise.resolve();

  /**
   * Waits for its turn. Disposing the result releases the lock.
   * @throws the signal's reason if it aborts first; the tasks behind keep their turns
   */
  async lock({ signal }: LockWait = {}): Promise<Disposable> {
    signal?.throwIfAborted();
    const turn = this.#tail;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#tail = turn.then(() => promise);
    if (signal === undefined) await turn;
    else await unlessAborted(turn, signal, resolve);
    return { [Symbol.dispose]: resolve };
  }

  /** Runs the task under the lock. @throws the errors of {@link lock} and of the task */
  async run<T>(task: () => Promise<T>, wait?: LockWait): Promise<T> {
    using _lock = await this.lock(wait);
    return await task();
  }
}

/** A mutex for each key, such as a VM's UUID. It exists only while somebody holds it or waits for it. */
export class KeyedMutex {
  readonly #entries = new Map<string, { mutex: Mutex; users: number }>();

  /** Whether a task runs or waits for a key. */
  isLocked(key: string): boolean {
    return this.#entries.has(key);
  }

  /** Runs the task under the key's lock. @throws the errors of {@link Mutex.lock} and of the task */
  async run<T>(key: string, task: () => Promise<T>, wait?: LockWait): Promise<T> {
    const entry = this.#entries.get(key) ?? { mutex: new Mutex(), users: 0 };
    this.#entries.set(key, entry);
    entry.users++;
    try {
      return await entry.mutex.run(task, wait);
    } finally {
      if (--entry.users === 0) this.#entries.delete(key);
    }
  }
}

/**
 * Waits for the turn. If the signal aborts first, throws its reason, and passes the turn on when it comes.
 */
async function unlessAborted(turn: Promise<void>, signal: AbortSignal, pass: () => void): Promise<void> {
  const { promise: aborted, reject } = Promise.withResolvers<never>();
  const abort = () => reject(signal.reason);
  signal.addEventListener("abort", abort, { once: true });
  try {
    await Promise.race([turn, aborted]);
  } catch (error) {
    pass();
    throw error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}
