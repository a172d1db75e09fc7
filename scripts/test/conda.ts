// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { exists } from "../files.ts";
import { ROOT } from "../paths.ts";

/** The path of a program from conda-forge. micromamba installs its package into the lab's cache, once. */
export async function condaProgram(name: string, version: string, program: string): Promise<string> {
  const prefix = `${ROOT}/.lab/cache/${name}-${version}`;
  const path = `${prefix}/bin/${program}`;
  const install = ["micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", `${name}=${version}`];
  if (!await exists(path)) await must(install, { timeoutMs: 600_000 });
  return path;
}
