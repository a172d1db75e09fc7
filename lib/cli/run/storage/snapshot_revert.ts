// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { VirtxError } from "../../../model/error.ts";
import { didYouMean } from "../../../model/suggest.ts";
import { doEach } from "../../changes/bulk.ts";
import { carryOut } from "../../changes/change.ts";
import { starting, stopping } from "../../changes/power.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `snapshot revert`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [vm, name] = [await findVm(cluster, input.required("vm")), input.required("name")];
  const { items } = await cluster.call("GET /vms/{uuid}/snapshots", { uuid: vm.uuid });
  const snapshot = items.find((one) => one.name === name);
  if (snapshot === undefined) {
    const hint = didYouMean(name, items.map(({ name }) => name));
    throw new VirtxError(
      "no_such_snapshot",
      `VM "${vm.name}" has no snapshot ${JSON.stringify(name)}${hint}`,
    );
  }
  const hasGuest = !OFF.includes((await cluster.vm(vm.uuid)).runstate);
  const question =
    `${hasGuest ? `End ${vm.name} at once, and revert it` : `Revert ${vm.name}`} to ${name}? ` +
    "What it has written since its last snapshot is lost.";
  if (!await confirm(context, sanitize(question), input.flag("yes"))) return ExitCode.refused;
  return await doEach({ context, input, cluster, vms: [vm] }, async (_, options) => {
    if (hasGuest) await carryOut(stopping(vm, 1, cluster), options); // so QEMU closes the files of other disks
    let warned = "";
    const reverted = await carryOut({
      vm,
      title: `Reverting ${vm.name}`,
      ...requestFor("POST /vms/{uuid}/snapshots/revert", { uuid: vm.uuid, body: { name } }),
      done: (_result, warning) => `reverted to ${name}${warned = warning && `; ${warning}`}`,
      details: () => ({ snapshot: name }),
      begun: "reverting",
    }, options);
    const hasMemory = snapshot.consistency === "memory";
    if (input.flag("no-start") || !(hasGuest || hasMemory)) return reverted;
    const done = () =>
      `reverted to ${name}, and ${hasMemory ? "goes on from its memory" : "started"}${warned}`;
    const details = () => ({ ...reverted.details });
    return await carryOut(
      { ...starting(vm), ...hasMemory && { body: { snapshot: name } }, done, details },
      options,
    )
      .catch((error) => {
        throw error instanceof VirtxError
          ? VirtxError.wrap(error, `VM "${vm.name}" is reverted, and off`)
          : error;
      });
  });
}
