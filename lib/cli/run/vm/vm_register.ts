// SPDX-License-Identifier: GPL-2.0-or-later
import { type Directory, directoryOf } from "../../../client/directory.ts";
import type { Named } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import type { VmItem } from "../../../client/vms.ts";
import { HostState, Runstate } from "../../../model/enums.ts";
import { isNotFound } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { carryOut } from "../../changes/change.ts";
import { confirm } from "../../changes/prompt.ts";
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

const DEFINED = "defined in libvirt from the registry";

/** `vm register`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const ref = input.required("vm");
  const known = await find(ref, directory);
  const vm: Named = known ?? { uuid: ref.toLowerCase(), name: ref.toLowerCase() };
  const wanted = input.string("host");
  const host = wanted === undefined ? known?.host ?? "" : (await directory.host(wanted)).uuid;
  const question = known === undefined ? unknownQuestion(vm) : riskQuestion(known, host, directory);
  if (question !== undefined && !await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  await using tracker = await Tracker.start(context, cluster, [vm.name]);
  const outcome = await carryOut(
    {
      vm,
      title: `Registering ${vm.name}`,
      ...requestFor("PUT /vms/{uuid}/register", { uuid: vm.uuid, body: { host } }),
      done: (result, warning) =>
        warning !== "" ? `${DEFINED}; ${warning}` : result === "defined" ? DEFINED : "registered",
      begun: "registering",
    },
    { context, cluster, tracker, noWait: false },
  );
  tracker.report(outcome);
  return ExitCode.ok;
}

/**
 * What to ask if the VM may run on another host: two guests would write to its disks. Undefined if it cannot.
 */
function riskQuestion(vm: VmItem, host: string, { hostName }: Directory): string | undefined {
  const name = sanitize(vm.name);
  if (vm.cstate !== HostState.active && host !== vm.host) {
    return `Host ${
      sanitize(hostName(vm.host))
    } is unreachable, and ${name} may still be running there. If it ` +
      "has UEFI variables on that host, they stay there. If it runs twice, its disks are destroyed. Are " +
      "you sure that it does not run there?";
  }
  if (vm.runstate !== Runstate.migrating) return undefined;
  return `${name} is migrating. If its target is unreachable, it may be running there. This command makes it ` +
    "continue at its source. If it runs twice, its disks are destroyed. Are you sure that it does not " +
    "run on the target?";
}

/** What to ask about an unknown VM. It may run on a host that was removed or is not known yet. */
function unknownQuestion({ name }: Named): string {
  return `No host reports ${
    sanitize(name)
  }, but it may be running somewhere. If it runs twice, its disks are ` +
    "destroyed. Are you sure that it does not run?";
}

/**
 * Finds a VM. Returns undefined for any other whole UUID, because the registry may have a VM that no host
 * reports.
 */
async function find(ref: string, directory: Directory): Promise<VmItem | undefined> {
  try {
    return await directory.vm(ref);
  } catch (error) {
    if (!isNotFound(error) || !isUuid(ref.toLowerCase())) throw error;
    return undefined;
  }
}
