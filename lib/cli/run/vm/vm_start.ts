// SPDX-License-Identifier: GPL-2.0-or-later
import { cloudInitFiles } from "../../changes/cloud_init_input.ts";
import { placed, startSomewhere, type StartTarget } from "../../changes/host_choice.ts";
import { doInOrder } from "../../changes/in_order.ts";
import { starting } from "../../changes/power.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { StartQueue } from "../../../placement/start_queue.ts";
import type { Change } from "../../changes/change.ts";
import type { VmItem } from "../../../client/vms.ts";
import { checkCode, isPreview, showRefusals } from "../../changes/refusals.ts";
import { previewStart } from "../../changes/start_preview.ts";
import { vmListView } from "../../views/vm_list.ts";
import { once } from "../../../std/once.ts";
import type { Finder } from "../../../client/directory.ts";
import type { VmBootOptions } from "../../../model/vm.ts";

/** `vm start`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (isPreview(input)) return await preview(context, input);
  const documents = await documentsOf(context, input);
  const { cluster, directory, vms } = await selectVms(context, input);
  const { startOf, where } = await startsOf(input, directory, documents);
  const queue = new StartQueue(directory.hosts);
  return await doInOrder(
    {
      context,
      input,
      cluster,
      vms,
      changeOf: (vm) => placed(startOf(vm), directory.hostName, where.pinned),
    },
    "start",
    (vm, options) =>
      queue.run(vm, (isTight) => startSomewhere(vm, startOf(vm), { ...where, isTight }, options)),
  );
}

/** Scripts use `--dry-run` to list the selected VMs, so only `--check` fails by a refusal. */
async function preview(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, directory, vms } = await selectVms(context, input);
  await context.printer.list(vmListView({ hostName: directory.hostName, now: context.now() }), vms);
  if (context.options.quiet && !input.flag("check")) return ExitCode.ok;
  const starts = once(async () => await startsOf(input, directory, await documentsOf(context, input)));
  const refusals = await showRefusals(context, vms, async (vm, say) => {
    const { startOf, where } = await starts();
    await previewStart(cluster, vm, startOf(vm), where, say);
  });
  return input.flag("check") ? checkCode(vms, refusals) : ExitCode.ok;
}

function documentsOf({ err }: Context, input: Input): Promise<VmBootOptions["cloud_init"]> {
  return cloudInitFiles(input, (text) => err.line(sanitize(`warning: ${text}`)));
}

/** The request for each VM, and the hosts on which it may start. */
async function startsOf(input: Input, directory: Finder, documents: VmBootOptions["cloud_init"]): Promise<{
  readonly startOf: (vm: VmItem) => Change;
  readonly where: StartTarget;
}> {
  const wanted = input.string("host");
  const pinned = wanted === undefined ? undefined : (await directory.host(wanted)).uuid;
  return {
    startOf: (vm) => starting(vm, documents, input.string("boot"), input.flag("ignore-memory")),
    where: { directory, pinned },
  };
}
