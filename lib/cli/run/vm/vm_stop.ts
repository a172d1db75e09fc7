// SPDX-License-Identifier: GPL-2.0-or-later
import { carryOut, type Change } from "../../changes/change.ts";
import { doInOrder } from "../../changes/in_order.ts";
import { forceOf, stopping, stoppingWithin, stopWithin } from "../../changes/power.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { durationOf } from "../../output/units.ts";
import type { Named } from "../../../client/resolve.ts";

/** `vm stop`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const patienceMs = durationOf(input.string("force-after"), "--force-after");
  const { cluster, vms } = await selectVms(context, input);
  const force = forceOf(input);
  const isPlain = patienceMs === undefined || force !== 0;
  const changeOf = (vm: Named): Change =>
    isPlain ? stopping(vm, force, cluster) : stoppingWithin(patienceMs, vm);
  return await doInOrder(
    { context, input, cluster, vms, changeOf },
    "stop",
    (vm, options) => isPlain ? carryOut(changeOf(vm), options) : stopWithin(patienceMs, vm, options),
  );
}
