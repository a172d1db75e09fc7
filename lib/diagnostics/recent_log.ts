// SPDX-License-Identifier: GPL-2.0-or-later
const MOST_CHARACTERS = 128 * 1024;

/** The latest lines of the log, for a host without a journal. */
export class RecentLog {
  readonly #lines: string[] = [];
  #characters = 0;

  /** @param line with its newline */
  add(line: string): void {
    this.#lines.push(line);
    this.#characters += line.length;
    while (this.#characters > MOST_CHARACTERS) this.#characters -= this.#lines.shift()?.length ?? 0;
  }

  text(): string {
    return this.#lines.join("");
  }
}
