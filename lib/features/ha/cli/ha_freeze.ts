// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { FREEZE_MAX_S } from "../../../model/cluster/ha.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instant } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import { freezeRecord } from "../../../cli/views/ha_status.ts";

/** `ha freeze`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const seconds = Math.ceil(parseDuration(input.string("for") ?? "1h", "--for") / 1_000);
  if (seconds < 1 || seconds > FREEZE_MAX_S) throw new VirtxError("invalid", "--for must be 1s to 7 days");
  const cluster = await context.cluster();
  await context.printer.one(
    { name: () => "frozen", record: freezeRecord },
    await cluster.call("PUT /ha/freeze", { body: { seconds, reason: input.string("reason") ?? "" } }),
    ({ until }) =>
      context.options.quiet
        ? ""
        : `HA is frozen until ${instant(until)}. To resume earlier, run virtx ha thaw.\n`,
  );
  return ExitCode.ok;
}
