// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { DiskManagement } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { allDisks, isWritten, type Vmdef } from "../../../model/vm.ts";
import { carryOut, type Change, isNoWait } from "../../changes/change.ts";
import { stopOptionsOf } from "../../changes/power.ts";
import { lacksWorkflow } from "../../changes/workflow.ts";
import { Tracker } from "../../changes/tracker.ts";
import {
  dryRun,
  reportUnchanged,
  showDifferences,
  showOtherChanges,
  updating,
} from "../../changes/update.ts";
import { requestedUpdate } from "../../changes/update_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { withKnownUserData } from "../../changes/cloud_init_input.ts";

/** `vm update`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (input.string("force-after") !== undefined && !input.flag("restart")) {
    throw new VirtxError("invalid", "--force-after needs --restart");
  }
  const cluster = await context.cluster();
  const vm = await findVm(cluster, input.required("vm"));
  const read = await cluster.vm(vm.uuid);
  const { def } = read;
  const { after: wanted, confirmRemovals } = await requestedUpdate(context, input, vm, read);
  const after = await withKnownUserData(cluster, read, wanted);
  if (!showDifferences(context, def, after)) {
    if (!context.options.quiet) context.err.line("Nothing changes.");
    reportUnchanged(context, vm, input);
    return ExitCode.ok;
  }
  const only = (one: Vmdef, other: Vmdef) =>
    allDisks(one).filter((disk) => isWritten(disk) && disk.man === DiskManagement.unmanaged).map(({ path }) =>
      path
    )
      .filter((path) => allDisks(other).every((disk) => disk.path !== path));
  const notes = [
    ...only(after, def).map((path) =>
      `${path} is unmanaged, so --storage will keep it; management=managed changes that.`
    ),
    ...input.flag("storage") ? only(def, after).map((path) => `${path} is kept: it is unmanaged.`) : [],
  ];
  for (const note of context.options.quiet ? [] : notes) context.err.line(sanitize(note));
  const plain = updating(vm, read, after, input);
  const change: Change = input.flag("restart") && !OFF.includes(read.runstate)
    ? { ...plain, hasSteps: true, body: { ...Object(plain.body), restart: stopOptionsOf(input) } }
    : plain;
  const explained = (error: unknown) =>
    change.hasSteps && lacksWorkflow(error)
      ? new VirtxError(
        "unimplemented",
        `The host of VM "${vm.name}" is too old for --restart; use vm restart`,
      )
      : error;
  if (input.flag("dry-run")) {
    return await dryRun(context, cluster, change).catch((error) => Promise.reject(explained(error)));
  }
  if (!await confirmRemovals()) return ExitCode.refused;
  try {
    await using tracker = await Tracker.start(context, cluster, [vm.name]);
    const outcome = await carryOut(change, {
      context,
      cluster,
      tracker,
      noWait: isNoWait(input),
    });
    tracker.report(outcome);
    if (outcome.undone) throw outcome.undone;
    return ExitCode.ok;
  } catch (error) {
    await showOtherChanges(error, vm, read, { context, cluster });
    throw explained(error);
  }
}
