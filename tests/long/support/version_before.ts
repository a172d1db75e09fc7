// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import { buildIn, checkOut } from "../../../scripts/checkout.ts";
import { ROOT } from "../../../scripts/paths.ts";

const CACHE = `${ROOT}/.lab/cache`;

/** The only release that can share a cluster with this version. */
export const PREVIOUS_RELEASE = { version: PREVIOUS_VERSION, commit: "d52a01538" } as const;

/** 0.6.0, the last release that this version refuses. */
export const TOO_OLD_COMMIT = "e482d40f7";

/**
 * The executable of the previous release, built from the history of this checkout; it is kept for the next
 * time.
 * @param commit of an older release, to test that it is refused
 * @throws as checkOut
 */
export async function versionBefore(commit: string = PREVIOUS_RELEASE.commit): Promise<string> {
  const executable = `${CACHE}/virtxd-${commit}`;
  await Deno.mkdir(CACHE, { recursive: true });
  // Tests that run side by side may need the same version. The second waits for the first one's build.
  using lock = await Deno.open(`${executable}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (await Deno.stat(executable).then(() => true, () => false)) return executable;
  await using source = await checkOut(commit);
  const built = await buildIn(source.directory);
  await Deno.copyFile(built, `${executable}.new`);
  await Deno.rename(`${executable}.new`, executable);
  return executable;
}
