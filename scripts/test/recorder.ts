// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { type Durations, DURATIONS_FILE, withUsage, writeDurations } from "./durations.ts";
import { resultsByFile } from "./junit.ts";
import type { Part } from "./parts.ts";
import type { PartRun } from "./run_part.ts";
import type { SourceTree } from "./source_tree.ts";

/** Keeps the durations of a run with `--record`. It writes after each part, in case of an interrupt. */
export class Recorder {
  #durations: Durations;
  #written: Promise<void> = Promise.resolve();

  constructor(durations: Durations, tree: SourceTree) {
    this.#durations = new Map(
      [...durations].filter(([name]) => !name.startsWith("tests/") || tree.has(name)),
    );
  }

  async add(part: Part, { junit, usage }: PartRun): Promise<void> {
    const results = resultsByFile(junit);
    const names = part.command ? [part.name] : part.files;
    const testSeconds = new Map(names.map((name) => [name, results.get(name)?.seconds ?? 0]));
    this.#durations = withUsage(this.#durations, usage, testSeconds);
    this.#written = this.#written.then(() => writeDurations(fileURLToPath(DURATIONS_FILE), this.#durations));
    await this.#written;
  }
}
