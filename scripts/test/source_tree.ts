// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";

/** The content of each file of the project, by its path. Binary files are decoded without loss. */
export type SourceTree = ReadonlyMap<string, string>;

const NOT_SOURCE = /^(\..*|dist|node_modules)$/;

/** Reads the project's files. It does not ask git, since a copy of the source may have no history. */
export function readSourceTree(root: string): SourceTree {
  const tree = new Map<string, string>();
  const decoder = new TextDecoder("latin1");
  const read = (directory: string): void => {
    for (const { name, isDirectory, isFile } of Deno.readDirSync(`${root}/${directory}`)) {
      const path = directory + name;
      if (NOT_SOURCE.test(path)) continue;
      if (isDirectory) read(`${path}/`);
      else if (isFile) tree.set(path, decoder.decode(Deno.readFileSync(`${root}/${path}`)));
    }
  };
  read("");
  return tree;
}

/**
 * The test files at or below these paths.
 * @throws Error if a path has none
 */
export function testFiles(paths: readonly string[], tree: SourceTree): readonly string[] {
  const all = [...tree.keys()].filter((file) => file.endsWith("_test.ts")).sort();
  const files = paths.flatMap((path) => {
    const found = all.filter((file) => file === path || file.startsWith(`${path}/`));
    if (found.length === 0) throw new Error(`There are no tests in ${path}`);
    return found;
  });
  return [...new Set(files)];
}

/** The files that differ from the branch `main`, including those that are not committed. */
export async function changedFiles(root: string): Promise<readonly string[]> {
  const git = async (...args: readonly string[]) =>
    (await must(["git", "-C", root, ...args])).split("\n").filter((line) => line !== "");
  const [base = "HEAD"] = await git("merge-base", "HEAD", "main");
  return [
    ...await git("diff", "--name-only", "--no-renames", base),
    ...await git("ls-files", "--others", "--exclude-standard"),
  ];
}
