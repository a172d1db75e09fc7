// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount } from "../../output/human.ts";

/** `vm rescan`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { uuid } = await findVm(cluster, input.required("vm"));
  await context.printer.list({
    name: ({ path }) => path,
    columns: [
      { heading: "DISK", text: ({ path }) => path },
      { heading: "BEFORE", text: ({ before }) => amount(before), right: true },
      { heading: "NOW", text: ({ size }) => amount(size), right: true },
    ],
    record: (disk) => ({ ...disk }),
  }, (await cluster.call("POST /vms/{uuid}/runstate/rescan", { uuid })).items);
  return ExitCode.ok;
}
