// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../core/command.ts";
import { span } from "../output/human.ts";
import { LiveLines } from "../output/live_lines.ts";

const REDRAW_MS = 500;
/** How often a line is printed where none can be redrawn. */
export const LOG_MS = 5_000;

/** Counts the work of a long stage on standard error: in place on a terminal, and line by line in a log. */
export class Meter implements Disposable {
  readonly #live: LiveLines;
  readonly #timer: ReturnType<typeof setInterval> | undefined;
  #stage = "";
  #done = 0;
  #total = 0;

  constructor({ err, options }: Pick<Context, "err" | "options">) {
    const live = this.#live = new LiveLines(err);
    const begun = performance.now();
    const draw = (): void => {
      const line = `${this.#stage}: ${this.#done} of ${this.#total}, ${span(performance.now() - begun)}`;
      if (live.enabled) live.show([line]);
      else err.line(line);
    };
    if (!options.quiet) this.#timer = setInterval(draw, live.enabled ? REDRAW_MS : LOG_MS);
  }

  begin(stage: string, total: number): void {
    this.#stage = stage;
    this.#done = 0;
    this.#total = total;
  }

  advance(): void {
    this.#done++;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#live[Symbol.dispose]();
  }
}
