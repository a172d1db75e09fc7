// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../../client/resolve.ts";
import { VirtxError } from "../../../model/error.ts";
import { doEach } from "../../changes/bulk.ts";
import { carryOut, type ChangeOptions } from "../../changes/change.ts";
import type { Outcome } from "../../changes/outcome.ts";
import { forceOf, starting, stopping } from "../../changes/power.ts";
import { selectVms } from "../../changes/select.ts";
import { Detached } from "../../changes/task.ts";
import type { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `vm restart`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, vms } = await selectVms(context, input);
  let unbegun = vms.length;
  return await doEach({ context, input, cluster, vms }, async (vm, options) => {
    unbegun--;
    try {
      await carryOut(stopping(vm, forceOf(input), cluster, ", so it is not started again"), options);
    } catch (error) {
      if (!(error instanceof Detached) || error.stage.kind !== "done") throw error;
      return notStarted(vm, error.stage.followUp?.said ?? "stopped");
    }
    if (await isGivenUp(options.tracker, unbegun > 0)) return notStarted(vm, "stopped");
    return await startAgain(vm, options);
  });
}

/**
 * Whether Ctrl-C has ended the restart between its two changes. If the user is being asked what to do, it
 * waits for the answer.
 * @param areOthersLeft whether some VMs have not begun. Those keep the command interrupted, even if the user
 * waits for the VMs under way.
 */
async function isGivenUp(tracker: Tracker, areOthersLeft: boolean): Promise<boolean> {
  await tracker.mayBegin();
  return areOthersLeft ? tracker.cancelling : tracker.interrupted;
}

async function startAgain(vm: Named, options: ChangeOptions): Promise<Outcome> {
  try {
    return { ...await carryOut(starting(vm), options), said: "restarted" };
  } catch (error) {
    if (error instanceof Detached && error.stage.kind === "waiting") return notStarted(vm, "stopped");
    if (error instanceof VirtxError) throw VirtxError.wrap(error, `After ${vm.name} was stopped`);
    throw error;
  }
}

function notStarted(vm: Named, said: string): Outcome {
  return { vm, said: `${said}, and not started again`, operation: undefined, state: "cancelled" };
}
