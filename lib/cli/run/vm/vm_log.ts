// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../../client/directory.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { printOperations } from "../../views/operation_list.ts";

/** `vm log`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const { uuid } = await directory.vm(input.required("vm"));
  const list = await cluster.operations({ vm: uuid, limit: input.string("limit") });
  return await printOperations(context, list, directory);
}
