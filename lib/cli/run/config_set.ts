// SPDX-License-Identifier: GPL-2.0-or-later
import { parseEndpoint } from "../../client/endpoint.ts";
import { VirtxError } from "../../model/error.ts";
import { configPath } from "../config/paths.ts";
import { readProfiles, writeProfiles } from "../config/profiles.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";

/** `config set`. */
export async function run({ env, printer }: Context, input: Input): Promise<ExitCode> {
  const path = configPath(env);
  const config = await readProfiles(path);
  const name = input.required("profile");
  const given = input.words("server").flatMap((word) => word.split(",")).filter((word) => word !== "");
  for (const server of given) parseEndpoint(server);
  const servers = given.length > 0 ? given : config.profiles.get(name)?.servers;
  if (servers === undefined) {
    throw new VirtxError(
      "invalid",
      `Profile ${JSON.stringify(name)} does not exist yet: specify its servers`,
    );
  }
  await writeProfiles(path, {
    default: input.flag("default") ? name : config.default,
    profiles: new Map(config.profiles).set(name, { servers }),
  });
  printer.done(
    { name, servers },
    `${name}: ${servers.join(", ")}${input.flag("default") ? ", the default" : ""}`,
  );
  return ExitCode.ok;
}
