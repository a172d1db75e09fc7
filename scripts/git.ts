// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "./command.ts";
import { ROOT } from "./paths.ts";

/** The files that the test runner writes. They describe tests, and change neither those nor the product. */
const TEST_RECORDS: readonly string[] = [
  "scripts/test/durations.json",
  "scripts/test/last_passed.tsv",
];

/** Runs git in a clone, whoever owns it, and returns the lines of its output. */
export async function git(args: readonly string[], root: string = ROOT): Promise<string[]> {
  const output = await must(["git", "-c", `safe.directory=${root}`, "-C", root, ...args]);
  return output.split("\n").filter((line) => line !== "");
}

/** What a clone has checked out. */
export interface WorkTree {
  readonly commit: string;
  /** The files that are new or differ from that commit, except for {@link TEST_RECORDS}. */
  readonly uncommitted: readonly string[];
}

/** Returns undefined for a copy of the source without history, and on a machine without git. */
export async function readWorkTree(root: string = ROOT): Promise<WorkTree | undefined> {
  const [topLevel, commit] = await git(["rev-parse", "--show-toplevel", "HEAD"], root).catch(() => []);
  // A copy may lie inside another project's clone.
  if (commit === undefined || topLevel !== await Deno.realPath(root)) return undefined;
  const status = await git(["--no-optional-locks", "status", "--porcelain", "--untracked-files=all"], root);
  const paths = status.map((line) => line.slice("XY ".length));
  return { commit, uncommitted: paths.filter((path) => !TEST_RECORDS.includes(path)) };
}
