// SPDX-License-Identifier: GPL-2.0-or-later
import { removeCredentials } from "../config/credentials.ts";
import { configPath } from "../config/paths.ts";
import { profileOf, readProfiles, writeProfiles } from "../config/profiles.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `config remove`. */
export async function run({ env, printer }: Context, input: Input): Promise<ExitCode> {
  const path = configPath(env);
  const config = await readProfiles(path);
  const name = input.required("profile");
  profileOf(config, name, path);
  const profiles = new Map(config.profiles);
  profiles.delete(name);
  await writeProfiles(path, { default: config.default === name ? undefined : config.default, profiles });
  await removeCredentials(path, name);
  printer.done({ name }, `${name}: removed`);
  return ExitCode.ok;
}
