// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { type Format, FORMATS } from "../../definition/format.ts";
import { printDefinition } from "../../definition/print.ts";
import { sanitizeLines } from "../../output/sanitize.ts";

/** `vm export`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { uuid } = await findVm(cluster, input.required("vm"));
  const { def, flaw } = await cluster.sizedVm(uuid);
  if (flaw !== "") {
    throw new VirtxError(
      "conflict",
      `Cannot export VM "${def.name}": its definition is incomplete: ${flaw}`,
    );
  }
  const text = await printDefinition(def, formatFlag(input, context), { comments: input.flag("comments") });
  const out = context.printer.raw();
  out.write(out.isTerminal ? sanitizeLines(text) : text);
  return ExitCode.ok;
}

/** The value of --format. -o json works, too. The default is YAML. */
export function formatFlag(input: Input, { options }: Context): Format {
  const word = input.string("format");
  return FORMATS.find((format) => format === word) ?? (options.format.kind === "json" ? "json" : "yaml");
}
