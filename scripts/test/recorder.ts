// SPDX-License-Identifier: GPL-2.0-or-later
import { type Durations, updateDurations, withUsage } from "./durations.ts";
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
    part: Pick<Part, "name" | "files" | "command">,
    { junit, usage }: Pick<PartRun, "junit" | "usage">,
  ): Promise<void> {
    // A check of a few files' types says nothing about the check of all, which has the same name.
    if (part.command?.some((word) => word.endsWith("_test.ts"))) return;
    const results = resultsByFile(junit);
    const names = part.command ? [part.name] : part.files;
    const testSeconds = new Map(names.map((name) => [name, results.get(name)?.seconds ?? 0]));
    if (usage.cpu !== undefined) this.#measured = withUsage(this.#measured, usage, testSeconds);
    const changed = new Map(
      [...withUsage(this.#recorded, usage, testSeconds)].filter(([name]) => testSeconds.has(name)),
    );
    await updateDurations(this.#path, changed, this.#tree);
  }
}
