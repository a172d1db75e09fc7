// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { BUNDLE_MAIN } from "./bundle.ts";
import { RUNTIME_FLAGS } from "./runtime_flags.ts";

/** Variables of the build machine that `deno compile` would bake in, such as telemetry export. */
const BAKED_VARIABLES = /^(OTEL_|DENO_(COMPAT|CONDITIONS|UNSTABLE_|V8_FLAGS)|NODE_OPTIONS)/;

/** The executable by `deno compile`: denort with the bundle in it. */
export async function compile(
  bundleDirectory: string,
  output: string,
  variables: Readonly<Record<string, string>> = Deno.env.toObject(),
): Promise<void> {
  const env = Object.fromEntries(Object.entries(variables).filter(([name]) => !BAKED_VARIABLES.test(name)));
  // The executable has the time of each file, and the same sources are to give the same bytes.
  await must(["find", bundleDirectory, "-exec", "touch", "--date=@0", "{}", "+"]);
  await must([
    Deno.execPath(),
    "compile",
    "--quiet",
    "--no-config",
    "--no-check",
    // The cache has a fixed name in /tmp, where any local user could supply bytecode for root to run.
    "--no-code-cache",
    ...RUNTIME_FLAGS,
    `--include=${bundleDirectory}`,
    `--output=${output}`,
    `${bundleDirectory}/${BUNDLE_MAIN}`,
  ], { env, clearEnv: true, timeoutMs: 600_000 });
}
