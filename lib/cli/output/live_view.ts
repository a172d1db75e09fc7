// SPDX-License-Identifier: GPL-2.0-or-later
import { LiveLines } from "./live_lines.ts";
import { sanitizeLines } from "./sanitize.ts";
import type { Terminal } from "./terminal.ts";
import { type Measure, wrapTo } from "./width.ts";

/** The content of a live view. */
export interface Frame {
  /** They can have colours. If there are too many, the last ones are left out. */
  readonly lines: readonly string[];
  /** Why the server is away and the lines are outdated, or undefined if it is connected. */
  readonly lost?: string | undefined;
  /** A line at the bottom. */
  readonly foot: string;
}

/** With fewer rows, the empty line above the foot is left out. */
const SPACIOUS_ROWS = 10;

/**
 * Shows something that changes in place at the bottom of a terminal. Adapts to changes of the terminal's
 * size.
 */
export class LiveView implements Disposable {
  readonly #live: LiveLines;
  readonly #measure: Measure;
  readonly #frame: () => Frame | undefined;
  readonly #held = new DisposableStack();

  /**
   * @param measure must be able to measure any text; see measureAll
   * @param frame returns the current content, or undefined if there is none yet
   */
  constructor(terminal: Terminal, measure: Measure, frame: () => Frame | undefined) {
    this.#measure = measure;
    this.#frame = frame;
    this.#live = this.#held.use(new LiveLines(terminal, measure));
    const draw = (): void => {
      this.#live.restart();
      this.draw();
    };
    Deno.addSignalListener("SIGWINCH", draw);
    this.#held.defer(() => Deno.removeSignalListener("SIGWINCH", draw));
    // The last frame stays on the screen.
    this.#held.defer(() => this.#live.keep());
  }

  /** Draws the current frame. */
  draw(): void {
    const frame = this.#frame();
    if (frame === undefined) return;
    const { columns, rows } = this.#live.room;
    const { lines, lost, foot } = frame;
    const why = lost === undefined
      ? []
      : wrapTo(sanitizeLines(`The server is unreachable: ${lost}`), columns, this.#measure);
    const last = wrapTo(foot, columns, this.#measure);
    // On a small terminal the beginning of the reason is worth more than its end.
    const reason = why.slice(0, Math.max(0, rows - last.length));
    const below = [...(rows < SPACIOUS_ROWS ? [] : [""]), ...reason, ...last];
    const room = rows - below.length;
    const shown = lines.length <= room
      ? lines
      : room < 1
      ? []
      : [...lines.slice(0, room - 1), `… ${lines.length - room + 1} more`];
    this.#live.show([...shown, ...below.slice(-rows)]);
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }
}
