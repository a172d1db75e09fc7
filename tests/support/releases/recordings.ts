// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import { ROOT } from "../../../scripts/paths.ts";

/**
 * One directory per release, written by scripts/record_release.ts and never edited. Each has the stored data
 * of its release, in the files `state.*`. Only that of the previous release also has its calls.
 */
export const RECORDINGS = `${ROOT}/tests/fixtures/releases`;

/** A recorded JSON file. */
export function recording<T>(file: string, release: string = PREVIOUS_VERSION): T {
  return JSON.parse(Deno.readTextFileSync(`${RECORDINGS}/${release}/${file}`));
}

/** The oldest first. */
export function recordedReleases(): readonly string[] {
  const names = Array.from(Deno.readDirSync(RECORDINGS), ({ name }) => name);
  return names.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
}
