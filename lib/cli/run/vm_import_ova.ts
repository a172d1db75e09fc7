// SPDX-License-Identifier: GPL-2.0-or-later
import { resolve } from "node:path/posix";
import { createVm, placed } from "../changes/creation.ts";
import { definitionFlags } from "../changes/definition_input.ts";
import type { Context } from "../core/command.ts";
import type { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { copyDefinition } from "../definition/copy.ts";
import { definitionFromFlags } from "../definition/flags.ts";
import { sanitize } from "../output/sanitize.ts";

/** `vm import-ova`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const ova = resolve(input.required("file"));
  const { vmdef: found, warnings } = await cluster.call("GET /ova", { query: { path: ova } });
  for (const warning of warnings) context.err.line(sanitize(`${found.name}: ${warning}`));
  const flags = await definitionFlags(input, context);
  const { name = found.name } = flags;
  const base = name === found.name ? found : copyDefinition(found, name);
  const vmdef = definitionFromFlags(flags, base);
  const { host, chosen } = await placed(vmdef, cluster, input);
  return await createVm({ vmdef, host, ova }, { context, cluster, input, chosen });
}
