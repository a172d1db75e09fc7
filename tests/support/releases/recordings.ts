// SPDX-License-Identifier: GPL-2.0-or-later
import { existsSync } from "node:fs";
import { ROOT } from "../../../scripts/paths.ts";

/** One directory per release, written by scripts/record_release.ts and never edited. */
export const RECORDINGS = `${ROOT}/tests/fixtures/releases`;

/** The release whose behaviour `--compat 0.1` restores. It has no TLS, metrics or snapshots. */
export const FIRST_RELEASE = "0.1.0-first";

/** A recorded JSON file of every release that has it, oldest first. */
export function recordings<T>(file: string): readonly (readonly [release: string, recording: T])[] {
  const releases = Array.from(Deno.readDirSync(RECORDINGS), ({ name }) => name)
    .filter((name) => existsSync(`${RECORDINGS}/${name}/${file}`))
    .sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  if (releases.length === 0) throw new Error(`No release in ${RECORDINGS} has a ${file}`);
  return releases.map((name) => [name, JSON.parse(Deno.readTextFileSync(`${RECORDINGS}/${name}/${file}`))]);
}
