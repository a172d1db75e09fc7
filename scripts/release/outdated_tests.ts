// SPDX-License-Identifier: GPL-2.0-or-later
/** Names the tests beyond CI that have not passed since the previous release. */
import { git } from "../git.ts";
import { ROOT } from "../paths.ts";
import { STACKS } from "../stack/stacks.ts";
import { isBeyondCi, type LastPass, PASS_TABLE, readPassTable } from "../test/pass_table.ts";
import { needsModularStack, STACK_TESTS } from "../test/stack_tests.ts";

/** A file as it has to pass before a release. */
export type DueRun = Pick<LastPass, "file" | "run">;

/** Returns a text for the maintainer. */
export async function reportOutdatedTests(
  previous: { readonly version: string; readonly commit: string },
): Promise<string> {
  const files = (await git(["ls-files", "tests/*_test.ts"])).filter(isBeyondCi);
  const due: readonly DueRun[] = [
    ...files.map((file) => ({ file, run: needsModularStack(file) ? "modular" : "whole" })),
    ...STACKS.flatMap(({ name }) => STACK_TESTS.map((file) => ({ file, run: name }))),
  ];
  const recent = await commitsSince(previous.commit).catch(() => undefined);
  if (recent === undefined) {
    return `Cannot tell which tests have passed since ${previous.version}: this clone lacks ${previous.commit}.`;
  }
  const lines = outdatedTests(due, await readPassTable(`${ROOT}/${PASS_TABLE}`), recent);
  if (lines.length === 0) return `All long tests and suites have passed since ${previous.version}.`;
  return [
    `${lines.length} of ${due.length} tests beyond CI have not passed since ${previous.version}:`,
    ...lines,
  ]
    .join("\n  ");
}

/** A commit, and those that lead from it to the one that is checked out. */
export async function commitsSince(commit: string, root: string = ROOT): Promise<ReadonlySet<string>> {
  return new Set([
    ...await git(["rev-parse", "--verify", `${commit}^{commit}`], root),
    ...await git(["rev-list", "--ancestry-path", `${commit}..HEAD`], root),
  ]);
}

/** Returns a line for each run that has no pass on a recent commit. */
export function outdatedTests(
  due: readonly DueRun[],
  passes: readonly LastPass[],
  recent: ReadonlySet<string>,
): readonly string[] {
  return due.flatMap(({ file, run }) => {
    const commitOf = (wanted: string): string | undefined =>
      passes.find((pass) => pass.file === file && pass.run === wanted)?.commit;
    const last = commitOf(run);
    if (last !== undefined && recent.has(last)) return [];
    const name = run === "whole" ? file : `${file} on ${run}`;
    if (run === "whole" && recent.has(commitOf("quick") ?? "")) return [`${name}: only in its quick form`];
    return [`${name}: ${last === undefined ? "no pass on record" : `last on ${last.slice(0, 9)}`}`];
  });
}
