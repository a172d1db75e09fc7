// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { knownAuthorities, lockCredentials, writeCredentials } from "../../config/credentials.ts";
import { configPath } from "../../config/paths.ts";
import { profileOf, readProfiles } from "../../config/profiles.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `logout`. */
export async function run({ env, printer }: Context, input: Input): Promise<ExitCode> {
  if (input.flag("server")) {
    throw new VirtxError("invalid", "Logins belong to profiles: use --profile, not --server");
  }
  const config = configPath(env);
  const profiles = await readProfiles(config);
  const name = input.string("profile") ?? (env("VIRTX_PROFILE") || profiles.default);
  if (name === undefined) {
    throw new VirtxError("invalid", "There is no default profile to log out of: name one with --profile");
  }
  profileOf(profiles, name, config);
  const authorities = await knownAuthorities(config, name);
  if (authorities !== undefined) {
    // A concurrent token refresh would write the token back.
    using _lock = await lockCredentials(config, name);
    await writeCredentials(config, name, { authorities });
  }
  printer.done({ name }, `${name}: logged out`);
  return ExitCode.ok;
}
