// SPDX-License-Identifier: GPL-2.0-or-later
import type { Preset } from "../../model/definition/defaults.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { isForPeople } from "../output/format.ts";

/** `preset list`. */
export async function run({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const { presets } = await (await cluster()).call("GET /defaults");
  if (presets.length === 0 && isForPeople(options.format) && !options.quiet) {
    err.line("No presets. Create one with virtx preset create.");
    return ExitCode.ok;
  }
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "FLAGS", text: flagsText, minWidth: 20, wraps: true },
    ],
    record: (preset) => ({ ...preset }),
  }, presets);
  return ExitCode.ok;
}

function flagsText({ flags }: Preset): string {
  return Object.entries(flags).flatMap(([flag, values]) =>
    (values.length > 0 ? values : [""]).map((value) => `--${flag} ${value}`.trim())
  ).join(" ");
}
