// SPDX-License-Identifier: GPL-2.0-or-later
import type { Terminal } from "./terminal.ts";
import { cut, ELLIPSIS, type Measure } from "./width.ts";

/** Erases the rest of the line (EL in ECMA-48). */
const END_OF_LINE = "\x1b[K";
/** The sequences of Colours, which take no columns. */
// deno-lint-ignore no-control-regex -- sequences begin with one
const SEQUENCE = /(\x1b\[\d+m)/g;
/** Ends all styles. */
const RESET = "\x1b[m";

/** Moves the cursor up (CUU in ECMA-48), to the start of the line. */
function up(lines: number): string {
  return lines === 0 ? "" : `\x1b[${lines}A\r`;
}

/** Clears this many lines. The cursor stays where it is. */
function blank(lines: number): string {
  return `${END_OF_LINE}\n`.repeat(lines) + up(lines);
}

/**
 * Lines at the bottom of a terminal that are updated in place. Other output must go through {@link above}
 * meanwhile.
 *
 * Lines are cut to the width of the terminal, so that each takes one row and the cursor finds the way back
 * up. If the terminal becomes narrower, it breaks the lines that it shows, and they take more rows. Nothing
 * is shown if the output is no terminal or cannot move its cursor.
 */
export class LiveLines implements Disposable {
  readonly #terminal: Terminal;
  readonly #measure: Measure;
  /** The width of each line on the screen. */
  #shown: readonly number[] = [];
  #lines: readonly string[] = [];
  #suspended = false;

  constructor(terminal: Terminal, measure: Measure = (text) => text.length) {
    this.#terminal = terminal;
    this.#measure = measure;
  }

  get enabled(): boolean {
    return this.#terminal.isAddressable;
  }

  /**
   * The columns and rows for lines. The last column stays free, because some terminals begin a new row there.
   */
  get room(): { readonly columns: number; readonly rows: number } {
    const { columns = 80, rows = 24 } = this.#terminal;
    return { columns: Math.max(1, columns - 1), rows: Math.max(1, rows - 1) };
  }

  /**
   * Replaces the lines. They can have colours, but no other sequences. If there are too many, those before
   * the last one are left out.
   */
  show(lines: readonly string[]): void {
    if (!this.enabled) return;
    const { rows } = this.room;
    this.#lines = lines.length <= rows
      ? lines
      : rows < 3
      ? lines.slice(-rows)
      : [...lines.slice(0, rows - 2), ELLIPSIS, ...lines.slice(-1)];
    this.#paint();
  }

  /** Prints something above the lines. */
  above(print: () => void): void {
    this.#erase();
    print();
    this.#paint();
  }

  /**
   * Scrolls everything above the lines into the history, so that the next ones start on a clean screen.
   * tmux and ssh report a new width late, and lines painted in between leave fragments at unknown rows.
   */
  restart(): void {
    if (this.#shown.length === 0) return;
    const { rows } = this.room;
    this.#erase();
    this.#terminal.write(blank(rows));
  }

  /** Erases the ^C that the terminal has echoed, so that the next output does not begin with it. */
  eraseEcho(): void {
    if (this.enabled) this.#terminal.write(`\r${END_OF_LINE}`);
  }

  /** Hides the lines until {@link resume}. */
  suspend(): void {
    this.#erase();
    this.#suspended = true;
  }

  resume(): void {
    this.#suspended = false;
    this.#paint();
  }

  /** Leaves the lines on the screen. New ones are shown below them. */
  keep(): void {
    this.#shown = [];
    this.#lines = [];
  }

  [Symbol.dispose](): void {
    this.#lines = [];
    this.#erase();
  }

  #paint(): void {
    if (this.#suspended) return;
    if (this.#shown.length === 0 && this.#lines.length === 0) return;
    const lines = this.#lines.map((line) => this.#fitted(line));
    const rows = this.#rows();
    // Overwrites line by line. Clearing first would flicker, and some terminals would save the cleared
    // screen.
    const text = lines.map((line) => `${line}${END_OF_LINE}\n`).join("");
    this.#terminal.write(up(rows) + text + blank(Math.max(0, rows - lines.length)));
    this.#shown = lines.map((line) => this.#columns(line));
  }

  #erase(): void {
    const rows = this.#rows();
    // Clears the row of the cursor, too, where the terminal shows ^C.
    if (rows > 0) this.#terminal.write(`\r${END_OF_LINE}${up(rows)}${blank(rows)}`);
    this.#shown = [];
  }

  /** How many rows the lines on the screen take at the current width of the terminal. */
  #rows(): number {
    const { columns = 80 } = this.#terminal;
    return this.#shown.reduce((sum, width) => sum + Math.max(1, Math.ceil(width / columns)), 0);
  }

  /** The width of a text. */
  columns(text: string): number {
    return this.#measure(text);
  }

  #columns(line: string): number {
    return this.#measure(line.replace(SEQUENCE, ""));
  }

  /** Cuts a line to the width of the terminal. */
  #fitted(line: string): string {
    const { columns } = this.room;
    if (this.#columns(line) <= columns) return line;
    const parts = line.split(SEQUENCE);
    if (parts.length === 1) return cut(line, columns, this.#measure, ELLIPSIS);
    let left = columns;
    let kept = "";
    for (const part of parts) {
      const isSequence = part.startsWith("\x1b");
      const fitting = isSequence ? part : cut(part, left, this.#measure, "");
      kept += fitting;
      if (!isSequence) left -= this.#measure(fitting);
    }
    return kept + RESET;
  }
}
