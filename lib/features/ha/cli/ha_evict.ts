// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { GRACE_MAX_S, GRACE_S } from "../../../model/cluster/ha.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { parseDuration } from "../../../cli/output/units.ts";

/** `ha evict`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const seconds = Math.ceil(parseDuration(input.string("grace") ?? `${GRACE_S}s`, "--grace") / 1_000);
  if (seconds > GRACE_MAX_S) throw new VirtxError("invalid", "--grace must be at most 1h");
  const cluster = await context.cluster();
  const isUnasked = input.flag("yes");
  const { uuid, name } = await cluster.findHost(input.required("host"));
  const question = `Shut down the guests of ${
    sanitize(name)
  }, and power off those that take over ${seconds} s?`;
  if (!await confirm(context, question, isUnasked)) return ExitCode.refused;
  const { items: vms } = await cluster.call("POST /hosts/{uuid}/ha/evict", { uuid, body: { seconds } });
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: ({ name }) => name },
      {
        heading: "WHAT FOLLOWS",
        text: ({ refusal }) =>
          refusal ? `not evicted: ${refusal}` : "will be shut down and restarted on another host",
      },
    ],
    record: (vm) => ({ ...vm }),
  }, vms);
  return vms.some(({ refusal }) => refusal !== "") ? ExitCode.refused : ExitCode.ok;
}
