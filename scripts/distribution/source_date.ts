// SPDX-License-Identifier: GPL-2.0-or-later
/** The one time that packages contain: https://reproducible-builds.org/specs/source-date-epoch/ */
import { must } from "../command.ts";
import { git } from "../git.ts";

/**
 * Gives all files below a directory the time of the source: SOURCE_DATE_EPOCH, or else that of the commit.
 * @returns the environment in which dpkg-deb and rpmbuild use that time too
 */
export async function stampFiles(directory: string): Promise<{ readonly SOURCE_DATE_EPOCH: string }> {
  const seconds = Deno.env.get("SOURCE_DATE_EPOCH") || await commitSeconds();
  if (!/^\d+$/.test(seconds)) {
    throw new Error(`SOURCE_DATE_EPOCH must be a number of seconds, not "${seconds}"`);
  }
  await must(["find", directory, "-exec", "touch", "--no-dereference", `--date=@${seconds}`, "{}", "+"]);
  return { SOURCE_DATE_EPOCH: seconds };
}

/** A copy of the source without history gets the current time. */
async function commitSeconds(): Promise<string> {
  const [seconds] = await git(["log", "--max-count=1", "--no-show-signature", "--format=%ct"]).catch(
    () => [],
  );
  return seconds ?? String(Math.floor(Date.now() / 1000));
}
