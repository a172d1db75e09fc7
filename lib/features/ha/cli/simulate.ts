// SPDX-License-Identifier: GPL-2.0-or-later
import { type Outcome, simulate } from "../model/simulate/simulate.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { jsonText } from "../../../cli/output/printer.ts";
import { EXAMPLE } from "./simulation/example.ts";
import { readScenario } from "./simulation/read_scenario.ts";
import { timelineText } from "./simulation/timeline.ts";
import { readText } from "../../../cli/changes/text_input.ts";

/** `simulate`. */
export async function run({ printer }: Context, input: Input): Promise<ExitCode> {
  const file = input.argument("file");
  if ((file === undefined) !== input.flag("example")) {
    throw new VirtxError("invalid", "Specify a scenario file, or use --example to print one");
  }
  if (file === undefined) {
    const { parseYaml } = await import("../../../cli/definition/syntax_yaml.ts");
    printer.raw().write(printer.format.kind === "json" ? `${jsonText(parseYaml(EXAMPLE))}\n` : EXAMPLE);
    return ExitCode.ok;
  }
  const where = file === "-" ? "standard input" : JSON.stringify(file);
  const outcome = simulate(readScenario(await readText(file), where));
  await printer.one({ name: () => file, record }, outcome, timelineText);
  return outcome.violations.length === 0 ? ExitCode.ok : ExitCode.refused;
}

function record({ timeline, vms, violations }: Outcome) {
  return {
    timeline: timeline.map(({ atS, kind, subject, text }) => ({ at_s: atS, kind, subject, text })),
    vms: vms.map(({ name, host, downS }) => ({ name, host: host ?? null, down_s: downS })),
    violations: violations.map(({ invariant, atS, text }) => ({ invariant, at_s: atS, text })),
  };
}
