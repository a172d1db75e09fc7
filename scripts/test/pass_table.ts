// SPDX-License-Identifier: GPL-2.0-or-later
/** The release and commit on which each test of a platform has last passed. The runner writes this table. */
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { writeAll } from "../../lib/std/bytes.ts";

export const PASS_TABLE = "scripts/test/last_passed.tsv";

export interface LastPass {
  readonly file: string;
  /** The release that the commit is, or leads to. */
  readonly version: string;
  readonly commit: string;
  /** The form of the executable. */
  readonly form: string;
  /** How many of the file's tests did not run. */
  readonly skipped: number;
}

const HEADING = "file\tversion\tcommit\tform\tskipped";

export async function readPassTable(path: string): Promise<readonly LastPass[]> {
  const lines = (await unlessMissing(Deno.readTextFile(path)) ?? "").split("\n");
  return lines.filter((line) => line !== "" && line !== HEADING).map((line) => {
    const [, file, version, commit, form, skipped] =
      /^(\S+)\t(\S+)\t([0-9a-f]{40,})\t(\S+)\t(\d+)$/.exec(line) ??
        [];
    if (!file || !version || !commit || !form) throw new Error(`${path} has a line that is no pass: ${line}`);
    return { file, version, commit, form, skipped: Number(skipped) };
  });
}

/** Replaces the rows of the same files. Several runners may share the table. */
export async function addPasses(path: string, passes: readonly LastPass[]): Promise<void> {
  using file = await Deno.open(path, { create: true, write: true });
  await file.lock(true);
  const all = [...await readPassTable(path), ...passes];
  const latest = new Map(all.map((pass) => [pass.file, pass]));
  const lines = [...latest.values()].map(({ file, version, commit, form, skipped }) =>
    `${file}\t${version}\t${commit}\t${form}\t${skipped}`
  );
  const bytes = new TextEncoder().encode(`${[HEADING, ...lines.sort()].join("\n")}\n`);
  await writeAll(file, bytes);
  await file.truncate(bytes.length);
}
