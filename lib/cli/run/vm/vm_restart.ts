// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import { isAway, VirtxError } from "../../../model/error.ts";
import type { StopOptions } from "../../../model/vm.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { doEach } from "../../changes/bulk.ts";
import { carryOut, type Change, type ChangeOptions } from "../../changes/change.ts";
import type { Outcome } from "../../changes/outcome.ts";
import { starting, stopFirst, stopOptionsOf } from "../../changes/power.ts";
import { selectVms } from "../../changes/select.ts";
import { Detached } from "../../changes/task.ts";
import type { Tracker } from "../../changes/tracker.ts";
import { isPrototypeRefusal, showPlan } from "../../changes/workflow.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { vmListView } from "../../views/vm_list.ts";

const CHECKS_AT_ONCE = 8;

/** `vm restart`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const body = stopOptionsOf(input);
  const { cluster, vms, directory: { hostName } } = await selectVms(context, input);
  if (input.flag("dry-run")) {
    await context.printer.list(vmListView({ hostName, now: context.now() }), vms);
    return await tryOut(context, vms, body);
  }
  const changeOf = (vm: Named): Change => ({
    vm,
    title: `Restarting ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/runstate/restart", { uuid: vm.uuid, body }),
    done: (_result, warning) => `restarted${warning && `; ${warning}`}`,
    begun: "restarting",
  });
  let unbegun = vms.length;
  return await doEach({ context, input, cluster, vms, changeOf }, async (vm, options) => {
    unbegun--;
    try {
      return await carryOut(changeOf(vm), options);
    } catch (error) {
      if (!lacksRoute(error)) throw error;
    }
    try {
      await stopFirst(vm, body, options, ", so it is not started again");
    } catch (error) {
      if (!(error instanceof Detached) || error.stage.kind !== "done") throw error;
      return notStarted(vm, error.stage.followUp?.said ?? "stopped");
    }
    if (await isGivenUp(options.tracker, unbegun > 0)) return notStarted(vm, "stopped");
    return await startAgain(vm, options);
  });
}

/** Whether the VM's host runs openSUSE/virtx, so that this client has to stop and start it. */
function lacksRoute(error: unknown): boolean {
  return isPrototypeRefusal(error) ||
    error instanceof VirtxError && error.code === "not_found";
}

/** Asks the hosts what they would do. Only an obstacle to the start fails it: it also previews selections. */
async function tryOut(context: Context, vms: readonly Named[], body: StopOptions): Promise<ExitCode> {
  const cluster = await context.cluster();
  let code: ExitCode = ExitCode.ok;
  await forEachConcurrently(CHECKS_AT_ONCE, vms, async ({ uuid, name }) => {
    try {
      showPlan(
        context,
        name,
        await cluster.call("POST /vms/{uuid}/runstate/restart?dry_run=true", { uuid, body }),
      );
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      if (lacksRoute(error)) return;
      context.err.line(sanitize(`${name}: would be refused: ${error.message}`));
      if (error.code !== "wrong_state" && error.kind !== "denied" && !isAway(error)) code = ExitCode.refused;
    }
  });
  return code;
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
