// SPDX-License-Identifier: GPL-2.0-or-later
import { PRESET_FLAGS } from "../../model/defaults.ts";
import { normaliseVmdef } from "../../model/normalise.ts";
import { definitionFlags } from "../changes/definition_input.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { definitionFromFlags } from "../definition/flags.ts";

/** What a preset may leave to each VM. */
const REST = normaliseVmdef({
  name: "preset",
  cpudef: { model: "host-model" },
  osdisk: { path: "/vms/ds/preset.qcow2" },
  memory: { total: 1_024 },
});

/** `preset set`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  // A mistake would otherwise only show when somebody else uses the preset.
  const firmware = input.string("firmware") ?? (input.flag("secure-boot") ? "uefi" : undefined);
  definitionFromFlags({ ...await definitionFlags(input, context), firmware }, REST);
  const flags = Object.fromEntries(
    PRESET_FLAGS.filter((flag) => input.flag(flag)).map((flag) => [flag, input.strings(flag)]),
  );
  const cluster = await context.cluster();
  await cluster.call("PUT /defaults/presets/{name}", { name, body: { flags } });
  context.printer.done({ name, flags }, `${name}: set`);
  return ExitCode.ok;
}
