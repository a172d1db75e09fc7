// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path";
import project from "../../deno.json" with { type: "json" };
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { replaceFile } from "../build/replace_file.ts";
import type { SourceTree } from "./source_tree.ts";

/** How long something takes on an idle machine, in seconds. */
export interface Duration {
  readonly wall: number;
  /** The CPU time of all its processes, including those in its labs. */
  readonly cpu: number;
  /** Marks figures that are not measured yet. */
  readonly estimated?: true;
}

/** The durations of test files by {@link entryName}, and of the steps (such as the build) by name. */
export type Durations = ReadonlyMap<string, Duration>;

/** A part's measured use of the machine. Without a cgroup, its CPU time is unknown. */
export interface Usage {
  readonly wall: number;
  readonly cpu?: number;
}

export const DURATIONS_FILE: URL = new URL("durations.json", import.meta.url);

/** A file has an entry for this machine's own system, and one for each stack on which it runs. */
export function entryName(file: string, stack: string | undefined): string {
  return stack === undefined ? file : `${stack}: ${file}`;
}

/** The test file of an entry. A step has none. */
function fileOf(name: string): string | undefined {
  return /^(?:\w+: )?(tests\/.*)/.exec(name)?.[1];
}

/** The recorded duration, or an estimate for what is new. */
export function durationOf(name: string, durations: Durations): Duration {
  const recorded = durations.get(name);
  if (recorded !== undefined) return recorded;
  const file = fileOf(name);
  if (file !== undefined && file !== name) return { ...durationOf(file, durations), estimated: true };
  if (name.startsWith("tests/unit/")) return { wall: 2, cpu: 1.2, estimated: true };
  if (name.startsWith("tests/lab/")) return { wall: 45, cpu: 18, estimated: true };
  if (name.startsWith("tests/")) return { wall: 240, cpu: 100, estimated: true };
  return { wall: 20, cpu: 20, estimated: true };
}

export function total(durations: readonly Duration[]): Duration {
  return {
    wall: durations.reduce((sum, { wall }) => sum + wall, 0),
    cpu: durations.reduce((sum, { cpu }) => sum + cpu, 0),
    ...durations.some(({ estimated }) => estimated) && { estimated: true },
  };
}

/**
 * Adds a measurement. Files that shared a process share its usage in proportion to the time of their tests.
 * @param testSeconds the time of the tests, for each file or step that was measured
 */
export function withUsage(
  durations: Durations,
  usage: Usage,
  testSeconds: ReadonlyMap<string, number>,
): Durations {
  const loadSeconds = 0.1; // even a file of instant tests has to be loaded
  const all = [...testSeconds.values()].reduce((sum, seconds) => sum + seconds + loadSeconds, 0);
  const updated = new Map(durations);
  for (const [name, seconds] of testSeconds) {
    const fraction = (seconds + loadSeconds) / all;
    const wall = usage.wall * fraction;
    const measured = usage.cpu === undefined ? {} : { cpu: usage.cpu * fraction, estimated: undefined };
    const { cpu, estimated } = { ...durationOf(name, durations), ...measured };
    updated.set(name, { wall, cpu, ...estimated && { estimated } });
  }
  return updated;
}

export async function readDurations(file: string | URL = DURATIONS_FILE): Promise<Durations> {
  return new Map(Object.entries(JSON.parse(await Deno.readTextFile(file))));
}

/** Writes new durations to a file. It keeps its others, except for those of tests that no longer exist. */
export async function updateDurations(path: string, changed: Durations, tree: SourceTree): Promise<void> {
  await Deno.mkdir(dirname(path), { recursive: true });
  using directory = await Deno.open(dirname(path));
  await directory.lock(true); // runners may run side by side
  const all = [...await unlessMissing(readDurations(path)) ?? [], ...changed];
  const exists = (file: string | undefined): boolean => file === undefined || tree.has(file);
  await writeDurations(path, new Map(all.filter(([name]) => exists(fileOf(name)))));
}

/** Writes one line for each entry, so that a new recording is easy to review and to merge. */
export async function writeDurations(path: string, durations: Durations): Promise<void> {
  const rounded = (seconds: number) => Math.max(0.1, Number(seconds.toFixed(seconds < 10 ? 1 : 0)));
  const lines = [...durations].sort(([a], [b]) => a < b ? -1 : 1).map(([name, { wall, cpu, estimated }]) => {
    const fields = [
      `"wall": ${rounded(wall)}`,
      `"cpu": ${rounded(cpu)}`,
      ...estimated ? ['"estimated": true'] : [],
    ];
    const line = `  "${name}": { ${fields.join(", ")} }`;
    // As deno fmt would, since the check runs while this is recorded.
    return line.length < project.fmt.lineWidth ? line : `  "${name}": {\n    ${fields.join(",\n    ")}\n  }`;
  });
  await replaceFile(path, (untried) => Deno.writeTextFile(untried, `{\n${lines.join(",\n")}\n}\n`));
}
