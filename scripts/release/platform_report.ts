// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells the maintainer on which release each platform has last passed. */
import { git } from "../git.ts";
import { ROOT } from "../paths.ts";
import { type LastPass, PASS_TABLE, readPassTable } from "../test/pass_table.ts";
import { isPlatformTest } from "../test/tiers.ts";

export async function reportPlatforms(): Promise<string> {
  const files = (await git(["ls-files", "tests/*_test.ts"])).filter(isPlatformTest);
  const lines = platformLines(files, await readPassTable(`${ROOT}/${PASS_TABLE}`));
  return [`The platforms have last passed on these releases (see ${PASS_TABLE}):`, ...lines].join("\n  ");
}

/** One line for each directory of tests. It counts the files if their releases differ. */
export function platformLines(files: readonly string[], passes: readonly LastPass[]): readonly string[] {
  const versions = new Map(passes.map(({ file, version }) => [file, version]));
  const directories = Map.groupBy(files, (file) => file.split("/")[1]);
  return [...directories].map(([directory, own]) => {
    const byVersion = Map.groupBy(own, (file) => versions.get(file) ?? "no pass on record");
    const results = [...byVersion].map(([version, { length }]) =>
      byVersion.size === 1 ? version : `${version} (${length} of ${own.length} files)`
    );
    return `${directory}: ${results.sort().join(", ")}`;
  });
}
