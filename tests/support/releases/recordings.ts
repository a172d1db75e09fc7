// SPDX-License-Identifier: GPL-2.0-or-later
import { existsSync } from "node:fs";
import { ROOT } from "../../../scripts/paths.ts";

/** One directory per release, written by scripts/record_release.ts and never edited. */
export const RECORDINGS = `${ROOT}/tests/fixtures/releases`;

/** The release whose behaviour `--compat 0.1` restores. It has no TLS, metrics or snapshots. */
export const FIRST_RELEASE = "0.1.0-first";

function byVersion(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

export function isSince(release: string, version: string): boolean {
  return byVersion(release, version) >= 0;
}

/**
 * A recorded JSON file of every release that has it, oldest first.
 * @param since the first version with such a file. Until that is released, there is none
 */
export function recordings<T>(
  file: string,
  since = FIRST_RELEASE,
): readonly (readonly [release: string, recording: T])[] {
  const all = Array.from(Deno.readDirSync(RECORDINGS), ({ name }) => name).filter((name) =>
    isSince(name, since)
  );
  const releases = all.filter((name) => existsSync(`${RECORDINGS}/${name}/${file}`)).sort(byVersion);
  if (releases.length === 0 && all.length > 0) throw new Error(`No release in ${RECORDINGS} has a ${file}`);
  return releases.map((name) => [name, JSON.parse(Deno.readTextFileSync(`${RECORDINGS}/${name}/${file}`))]);
}
