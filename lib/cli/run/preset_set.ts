// SPDX-License-Identifier: GPL-2.0-or-later
import { PRESET_FLAGS } from "../../model/definition/defaults.ts";
import { definitionFlags } from "../changes/definition_input.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { checkPreset } from "../definition/preset.ts";

/** `preset set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  checkPreset(await definitionFlags(input, context));
  const flags = Object.fromEntries(
    PRESET_FLAGS.filter((flag) => input.flag(flag)).map((flag) => [flag, input.strings(flag)]),
  );
  const cluster = await context.cluster();
  await cluster.call("PUT /defaults/presets/{name}", { name, body: { flags } });
  context.printer.done({ name, flags }, `${name}: set`);
  return ExitCode.ok;
}
