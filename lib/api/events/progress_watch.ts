// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../std/background.ts";
import { Job } from "../../std/regularly.ts";
import type { OperationProgress } from "../../vm/operations/operation_handle.ts";
import type { TrackedOperation } from "../../vm/operations/operation_record.ts";
import type { Operations } from "../../vm/operations/operations.ts";

/** How often the progress of an operation is read. */
const LOOK_MS = 1_000;

/** Dependencies of {@link ProgressWatch}. */
export interface ProgressWatchOptions {
  readonly operations: Pick<Operations, "watch" | "list" | "progress">;
  /** Whether anybody listens. */
  readonly isHeard: () => boolean;
  readonly tell: (operation: TrackedOperation, progress: OperationProgress) => void;
}

interface Running {
  readonly operation: TrackedOperation;
  /** The JSON of the progress that was told last. */
  told?: string | undefined;
  /** Whether its progress is being read. libvirt may take long, and is not asked twice. */
  isAsked?: boolean;
}

/**
 * Tells the progress of this host's operations when it has changed. Reading it may call libvirt, so the timer
 * only runs while there are both operations and listeners.
 */
export class ProgressWatch implements Disposable {
  readonly #o: ProgressWatchOptions;
  readonly #running = new Map<string, Running>();
  readonly #watch: Disposable;
  readonly #looks = new Job(() => this.#look(), {});

  constructor(options: ProgressWatchOptions) {
    this.#o = options;
    for (const operation of options.operations.list({ state: "running", limit: Infinity })) {
      this.#running.set(operation.id, { operation });
    }
    this.#watch = options.operations.watch((operation) => {
      if (operation.state === "running") this.#running.set(operation.id, { operation });
      else this.#running.delete(operation.id);
      this.#schedule();
    });
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    this.#running.clear();
    this.#looks[Symbol.dispose]();
  }

  /**
   * Call it after a listener was added. It then gets the progress of each operation, also if that stands
   * still.
   */
  consider(): void {
    for (const running of this.#running.values()) running.told = undefined;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#running.size > 0 && this.#o.isHeard()) this.#looks.runIn(LOOK_MS);
  }

  #look(): void {
    if (!this.#o.isHeard()) return;
    for (const running of this.#running.values()) if (!running.isAsked) inBackground(this.#ask(running));
    this.#schedule();
  }

  async #ask(running: Running): Promise<void> {
    const { operation } = running;
    running.isAsked = true;
    const progress = await this.#o.operations.progress(operation.id);
    running.isAsked = false;
    // No progress may follow the event of the end.
    if (progress === undefined || this.#running.get(operation.id) !== running) return;
    const json = JSON.stringify(progress);
    if (json !== running.told) this.#o.tell(operation, progress);
    running.told = json;
  }
}
