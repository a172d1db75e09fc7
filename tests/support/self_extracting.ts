// SPDX-License-Identifier: GPL-2.0-or-later
import { pack } from "../../scripts/build/pack.ts";
import { EXECUTABLE, hasLauncher } from "../../scripts/executable.ts";
import { silentProgress } from "../../scripts/progress.ts";

let packed: Promise<string> | undefined;

/** The last build in its self-extracting form, for a test of what only the launcher can do. */
export async function selfExtractingExecutable(): Promise<string> {
  if (hasLauncher()) return EXECUTABLE;
  const output = `${EXECUTABLE}-self-extracting`;
  return await (packed ??= pack({ form: "self-extracting" }, output, silentProgress).then(() => output));
}
