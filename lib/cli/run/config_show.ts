// SPDX-License-Identifier: GPL-2.0-or-later
import { configPath } from "../config/paths.ts";
import { readProfiles } from "../config/profiles.ts";
import { choose } from "../config/servers.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { type DetailSection, renderDetails } from "../output/details.ts";

/** `config show`. */
export async function run({ env, printer, out }: Context, input: Input): Promise<ExitCode> {
  const path = configPath(env);
  const config = await readProfiles(path);
  const choice = await choose({
    servers: input.string("server"),
    profile: input.string("profile"),
    env,
  });
  const record = {
    file: path,
    default: config.default ?? null,
    profiles: Object.fromEntries([...config.profiles].map(([name, { servers }]) => [name, servers])),
    servers: choice.endpoints,
    because: choice.because,
  };
  await printer.one({ name: () => choice.endpoints.join(","), record: () => record }, record, () => {
    const parts: DetailSection[] = [{
      lines: [
        ["File", path],
        ["Default profile", config.default ?? "-"],
        ["Server asked", `${choice.endpoints.join(", then ")} (${choice.because})`],
      ],
    }];
    if (config.profiles.size > 0) {
      const lines = [...config.profiles].map(([name, { servers }]) => [name, servers.join(", ")] as const);
      parts.push({ heading: "Profiles", lines });
    }
    return renderDetails(parts, out.colours);
  });
  return ExitCode.ok;
}

/** The names of the profiles, for `config create` and `config update`. */
export async function list({ env, printer }: Context): Promise<ExitCode> {
  const { profiles } = await readProfiles(configPath(env));
  await printer.list({ name: (name) => name, columns: [], record: (name) => ({ name }) }, [
    ...profiles.keys(),
  ]);
  return ExitCode.ok;
}
