// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path";
import { must } from "../command.ts";

/**
 * The paths of other files that a source mentions: imports, and URLs of programs, workers and fixtures. If a
 * path is put together from parts, only its directory is found.
 */
const REFERENCE = /(?:new URL\(\s*["`]|["`](?=\.{1,2}\/))([^"`\s$:]+)/g;

/** What the files in dist/ are made from, see scripts/build.ts. */
const BUILT_FROM = ["main.ts", "lib/page", "scripts/build.ts"];

/** What all sources depend on. */
const SETTINGS = /^deno\.(json|lock)$/;

/**
 * Returns the files that differ from the branch `main`, including those that are not committed. Paths are
 * relative to the root.
 */
export async function changedFiles(root: string): Promise<readonly string[]> {
  const git = async (...args: readonly string[]) =>
    (await must(["git", "-C", root, ...args])).split("\n").filter((line) => line !== "");
  const [base = "HEAD"] = await git("merge-base", "HEAD", "main");
  return [
    ...await git("diff", "--name-only", "--no-renames", base),
    ...await git("ls-files", "--others", "--exclude-standard"),
  ];
}

/** Reads all source files below the root. */
export async function readSources(root: string): Promise<ReadonlyMap<string, string>> {
  const paths = (await must([
    "git",
    "-C",
    root,
    "ls-files",
    "--cached",
    "--others",
    "--exclude-standard",
    "*.ts",
    "*.tsx",
  ]))
    .split("\n").filter((path) => path !== "");
  const texts = paths.map(async (path) =>
    [path, await Deno.readTextFile(`${root}/${path}`).catch(() => "")] as const
  );
  return new Map(await Promise.all(texts));
}

/**
 * Returns the tests that depend on a changed file, directly or through others: also those that only name it,
 * or its directory, and those of the executable.
 * @param sources the text of each source file, by its path
 */
export function testsOf(changed: readonly string[], sources: ReadonlyMap<string, string>): readonly string[] {
  const dependents = new Map<string, string[]>();
  for (const [path, text] of sources) {
    for (const [, reference = ""] of text.matchAll(REFERENCE)) {
      const target = resolve("/", dirname(path), reference).slice(1);
      for (const file of target.startsWith("dist/") ? BUILT_FROM : [target]) {
        dependents.set(file, [...dependents.get(file) ?? [], path]);
      }
    }
  }
  const touched = new Set(changed.some((path) => SETTINGS.test(path)) ? sources.keys() : changed);
  for (const path of touched) {
    // Sources often mention the project's own directory without depending on all of its files.
    for (let named = path; named !== "."; named = dirname(named)) {
      for (const dependent of dependents.get(named) ?? []) touched.add(dependent);
    }
  }
  return [...touched].filter((path) => path.endsWith("_test.ts") && sources.has(path)).sort();
}
