// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf, findVm } from "../../../client/directory.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { DiskManagement } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { allDisks, isWritten, type Vmdef } from "../../../model/vm.ts";
import { carryOut, type Change, isNoWait } from "../../changes/change.ts";
import { confirmingLosses } from "../../changes/losses.ts";
import { stopOptionsOf } from "../../changes/power.ts";
import { isPrototypeRefusal } from "../../changes/workflow.ts";
import { Tracker } from "../../changes/tracker.ts";
import {
  dryRun,
  reportUnchanged,
  showDifferences,
  showOtherChanges,
  updating,
} from "../../changes/update.ts";
import { type RequestedUpdate, requestedUpdate } from "../../changes/update_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { withKnownUserData } from "../../changes/cloud_init_input.ts";
import type { Named } from "../../../client/resolve.ts";
import type { VmDetails } from "../../../client/vms.ts";
import { doEach, previewEach } from "../../changes/bulk.ts";
import { selectVms } from "../../changes/select.ts";
import { diffDefinitions } from "../../definition/diff.ts";

/** With --restart, this many guests are down at a time. */
const PARALLEL = 4;

/** `vm update`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (input.string("force-after") !== undefined && !input.flag("restart")) {
    throw new VirtxError("invalid", "--force-after needs --restart");
  }
  if (await isAboutOneVm(context, input)) {
    const [vm = "", ...file] = input.words("vm");
    return await updateOne(context, input.withArguments({ file }), await findVm(await context.cluster(), vm));
  }
  requireSharedFlags(input);
  const { cluster, vms } = await selectVms(context, input);
  if (input.flag("dry-run")) {
    return await previewEach(context, vms, (vm) => {
      if (!context.options.quiet) context.out.line(`${sanitize(vm.name)}:`);
      return updateOne(context, input, vm);
    });
  }
  return await doEach({ context, input, cluster, vms, parallel: PARALLEL }, async (vm, options) => {
    const { read, after } = await plan(context, input, vm);
    if (diffDefinitions(read.def, after).length === 0) {
      const details = { warning: null, changes: [] };
      return { vm, said: "unchanged", operation: undefined, state: "completed", details };
    }
    const outcome = await carryOut(changeFor(vm, read, after, input), options);
    if (outcome.undone) throw outcome.undone;
    return outcome;
  });
}

/** A second word has always been a file, so it only names a VM if there is such a VM and no such file. */
async function isAboutOneVm(context: Context, input: Input): Promise<boolean> {
  const [first, second, ...others] = input.words("vm");
  if (first === undefined || others.length > 0 || input.flag("selector")) return false;
  if (second === undefined || second === "-") return true;
  // A directory may well have the name of a VM.
  if (await Deno.stat(second).then(({ isDirectory }) => !isDirectory, () => false)) return true;
  if (/\.(ya?ml|json|toml)$/.test(second)) return true;
  return await (await directoryOf(await context.cluster())).exactVm(second) === undefined;
}

/** @throws VirtxError invalid: a flag describes one VM, or can only be read once */
function requireSharedFlags(input: Input): void {
  const own = ["file", "name"].find((flag) => input.flag(flag));
  if (own) throw new VirtxError("invalid", `--${own} is for one VM`);
  const piped = ["user-data", "ssh-key", "password-file"].find((flag) => input.strings(flag).includes("-"));
  if (piped) throw new VirtxError("invalid", `For several VMs, --${piped} needs a file`);
}

async function plan(
  context: Context,
  input: Input,
  vm: Named,
): Promise<RequestedUpdate & { readonly read: VmDetails }> {
  const cluster = await context.cluster();
  const read = await cluster.vm(vm.uuid);
  const { after, confirmRemovals } = await requestedUpdate(context, input, vm, read);
  return { read, after: await withKnownUserData(cluster, read, after), confirmRemovals };
}

function changeFor(vm: Named, read: VmDetails, after: Vmdef, input: Input): Change {
  const plain = updating(vm, read, after, input);
  return input.flag("restart") && !OFF.includes(read.runstate)
    ? { ...plain, hasSteps: true, body: { ...Object(plain.body), restart: stopOptionsOf(input) } }
    : plain;
}

async function updateOne(context: Context, input: Input, vm: Named): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { read, after, confirmRemovals } = await plan(context, input, vm);
  const { def } = read;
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
  const change = changeFor(vm, read, after, input);
  const explained = (error: unknown) =>
    change.hasSteps && isPrototypeRefusal(error)
      ? new VirtxError(
        "unimplemented",
        `The host of VM "${vm.name}" runs openSUSE/virtx, which has no --restart; use vm restart`,
      )
      : error;
  if (input.flag("dry-run")) {
    return await dryRun(context, cluster, change).catch((error) => Promise.reject(explained(error)));
  }
  if (!await confirmRemovals()) return ExitCode.refused;
  try {
    await confirmingLosses(context, cluster, change, async () => {
      await using tracker = await Tracker.start(context, cluster, [vm.name]);
      const outcome = await carryOut(change, {
        context,
        cluster,
        tracker,
        noWait: isNoWait(input),
      });
      tracker.report(outcome);
      if (outcome.undone) throw outcome.undone;
    });
    return ExitCode.ok;
  } catch (error) {
    await showOtherChanges(error, vm, read, { context, cluster });
    throw explained(error);
  }
}
