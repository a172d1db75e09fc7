// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useReducer } from "preact/hooks";

/** A value that components and others can watch. */
export class Observable<T> {
  readonly #watchers = new Set<() => void>();
  #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    this.#value = value;
    for (const watcher of [...this.#watchers]) watcher();
  }

  /** Returns a function that ends it. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }
}

/** Returns the value, and draws the component again whenever it is set. */
export function useObserved<T>(observable: Observable<T>): T {
  const [, redraw] = useReducer<number, void>((count) => count + 1, 0);
  useLayoutEffect(() => observable.watch(redraw), [observable]);
  return observable.value;
}
