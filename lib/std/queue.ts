// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Passes messages from one layer to the one above. The producer never waits; the only consumer iterates.
 * Closing the queue ends the iteration after the items that are already queued. A consumer that breaks off
 * closes it, so that no further items pile up; those that are left can still be iterated over.
 */
export class Queue<T> implements AsyncIterable<T>, Disposable {
  #items: T[] = [];
  /** The items that the consumer is working through. New items wait for the next batch. */
  #batch = new Array<T>().values();
  #size = 0;
  #closed = false;
  #wake: (() => void) | undefined;

  push(item: T): void {
    if (this.#closed) return;
    this.#items.push(item);
    this.#size++;
    this.#wake?.();
  }

  /** The number of items that wait for the consumer. */
  get size(): number {
    return this.#size;
  }

  close(): void {
    this.#closed = true;
    this.#wake?.();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    try {
      for (;;) {
        for (const item of this.#batch) { // an array's iterator can be continued after a break
          this.#size--;
          yield item;
        }
        if (this.#size > 0) {
          this.#batch = this.#items.values();
          this.#items = [];
          continue;
        }
        if (this.#closed) return;
        await new Promise<void>((resolve) => this.#wake = resolve);
        this.#wake = undefined;
      }
    } finally {
      this.close();
    }
  }
}
