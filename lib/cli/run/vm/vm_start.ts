// SPDX-License-Identifier: GPL-2.0-or-later
import { cloudInitFiles } from "../../changes/cloud_init_input.ts";
import { placed, startSomewhere } from "../../changes/host_choice.ts";
import { doInOrder } from "../../changes/in_order.ts";
import { starting } from "../../changes/power.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import { isCompat } from "../../core/compat.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { StartQueue } from "../../../placement/start_queue.ts";
import type { Change } from "../../changes/change.ts";
import type { VmItem } from "../../../client/vms.ts";

/** `vm start`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const documents = await cloudInitFiles(input, (text) => context.err.line(sanitize(`warning: ${text}`)));
  const { cluster, directory, vms } = await selectVms(context, input);
  const wanted = input.string("host");
  const pinned = wanted === undefined ? undefined : (await directory.host(wanted)).uuid;
  const where = (own: string) => ({
    directory,
    pinned: pinned ?? (isCompat(input, "0.1") ? own : undefined),
  });
  const queue = new StartQueue(directory.hosts);
  const startOf = (vm: VmItem): Change =>
    starting(vm, documents, input.string("boot"), input.flag("ignore-memory"));
  return await doInOrder(
    {
      context,
      input,
      cluster,
      vms,
      changeOf: (vm) => placed(startOf(vm), directory.hostName, where(vm.host).pinned),
    },
    "start",
    (vm, options) =>
      queue.run(vm, (isTight) => startSomewhere(vm, startOf(vm), { ...where(vm.host), isTight }, options)),
  );
}
