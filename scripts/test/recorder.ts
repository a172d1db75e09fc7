// SPDX-License-Identifier: GPL-2.0-or-later
import { type Durations, entryName, updateDurations, withUsage } from "./durations.ts";
import { resultsByFile } from "./junit.ts";
import type { Part } from "./parts.ts";
import type { PartRun } from "./run_part.ts";
import type { SourceTree } from "./source_tree.ts";

/** Keeps the durations that a run measures. It writes after each part, in case of an interrupt. */
export class Recorder {
  readonly #path: string;
  readonly #recorded: Durations;
  readonly #tree: SourceTree;
  #measured: Durations = new Map();

  /** @param path gets the measurements, and keeps those of earlier runs */
  constructor(path: string, recorded: Durations, tree: SourceTree) {
    this.#path = path;
    this.#recorded = recorded;
    this.#tree = tree;
  }

  /** The files and steps of this run whose CPU time is known. */
  get measured(): Durations {
    return this.#measured;
  }

  async add(
    part: Pick<Part, "name" | "files" | "command" | "stack">,
    { junit, usage }: Pick<PartRun, "junit" | "usage">,
  ): Promise<void> {
    // A check of a few files' types says nothing about the check of all, which has the same name.
    if (part.command?.some((word) => word.endsWith("_test.ts"))) return;
    const results = resultsByFile(junit);
    const testSeconds = new Map(
      part.command
        ? [[part.name, 0]]
        : part.files.map((file) => [entryName(file, part.stack), results.get(file)?.seconds ?? 0]),
    );
    if (usage.cpu !== undefined) this.#measured = withUsage(this.#measured, usage, testSeconds);
    const changed = new Map(
      [...withUsage(this.#recorded, usage, testSeconds)].filter(([name]) => testSeconds.has(name)),
    );
    await updateDurations(this.#path, changed, this.#tree);
  }
}
