// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../../client/resolve.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { VirtxError } from "../../../model/error.ts";
import { didYouMean } from "../../../model/suggest.ts";
import { doEach, previewEach } from "../../changes/bulk.ts";
import { carryOut, type ChangeOptions } from "../../changes/change.ts";
import { type Outcome, OUTCOME_VIEW } from "../../changes/outcome.ts";
import { confirm } from "../../changes/prompt.ts";
import { showPlan } from "../../changes/workflow.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { VmItem } from "../../../client/vms.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import { selectSnapshotOwners } from "../../changes/select_snapshots.ts";
import { counted, nameList } from "../../output/human.ts";
import { hasCode } from "../../../model/message_codes.ts";
import type { MessageLike } from "../../../model/message.ts";

type Body = BodyOf<"POST /vms/{uuid}/snapshots/revert">;

/** What is done to one VM. */
interface Revert {
  readonly vm: Named;
  readonly body: Body;
  /** Whether it then continues from the snapshot's memory. */
  readonly resumes: boolean;
}

const PARALLEL = 4;

/** `snapshot revert`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const { cluster, vms } = await selectSnapshotOwners(context, input);
  // One VM on a host that is down must not keep the others from being reverted.
  const plans = await mapConcurrently(
    PARALLEL,
    vms,
    (vm) =>
      planRevert(cluster, vm, input).catch((error) =>
        vms.length > 1 && error instanceof VirtxError ? error : Promise.reject(error)
      ),
  );
  const planned = new Map(vms.map((vm, at) => [vm, plans[at]]));
  const planOf = (vm: VmItem): Revert => {
    const plan = planned.get(vm);
    if (plan === undefined || plan instanceof VirtxError) throw plan;
    return plan;
  };
  if (input.flag("dry-run")) return await tryOutAll(context, vms, planOf);
  const reverts = plans.flatMap((plan) => plan instanceof VirtxError ? [] : [plan]);
  const question = sanitize(questionFor(reverts, name));
  if (reverts.length > 0 && !await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await doEach(
    { context, input, cluster, vms, parallel: PARALLEL },
    (vm, options) => revert(planOf(vm), options),
  );
}

function questionFor(reverts: readonly Revert[], name: string): string {
  const names = nameList(reverts.map(({ vm }) => vm));
  const running = reverts.filter(({ body }) => body.stop).length;
  if (reverts.length === 1) {
    return `${running > 0 ? `Power off ${names} and revert it` : `Revert ${names}`} to ${name}? ` +
      "What it has written since its last snapshot is lost.";
  }
  const stops = running > 0 ? `, and power off ${counted(running, "running guest")} for that` : "";
  return `Revert ${names} to ${name}${stops}? What they have written since their last snapshots is lost.`;
}

async function planRevert(cluster: Cluster, vm: Named, input: Input): Promise<Revert> {
  const name = input.required("name");
  const { items } = await cluster.call("GET /vms/{uuid}/snapshots", { uuid: vm.uuid });
  const snapshot = items.find((one) => one.name === name);
  if (snapshot === undefined) {
    const hint = didYouMean(name, items.map(({ name }) => name));
    throw new VirtxError(
      "no_such_snapshot",
      `VM "${vm.name}" has no snapshot ${JSON.stringify(name)}${hint}`,
    );
  }
  const definition = input.flag("definition");
  if (definition && !snapshot.definition) {
    throw new VirtxError(
      "conflict",
      `Snapshot "${name}" has no definition: an earlier version took it; revert without --definition`,
    );
  }
  const hasGuest = !OFF.includes((await cluster.vm(vm.uuid)).runstate);
  const hasMemory = snapshot.consistency === "memory";
  const start = !input.flag("no-start") && (hasGuest || hasMemory);
  const resumes = start && hasMemory && !input.flag("no-memory");
  // A guest that starts while the user is asked is not ended.
  const body = {
    name,
    stop: hasGuest,
    start,
    ...hasMemory && !resumes && { memory: false },
    ...definition && { definition },
  };
  return { vm, body, resumes };
}

async function revert({ vm, body, resumes }: Revert, options: ChangeOptions): Promise<Outcome> {
  const { name, start } = body;
  const then = (warning: MessageLike) =>
    !start
      ? ""
      : resumes && !hasCode(warning, "memory_not_resumed")
      ? ", and resumed from its memory"
      : ", and started";
  const outcome = await carryOut({
    vm,
    title: `Reverting ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/snapshots/revert", { uuid: vm.uuid, body }),
    hasSteps: true,
    done: (_result, warning, declared) =>
      `reverted to ${name}${then(declared ?? warning)}${warning && `; ${warning}`}`,
    details: () => ({ snapshot: name }),
    begun: "reverting",
  }, options);
  if (outcome.undone) throw VirtxError.wrap(outcome.undone, `VM "${vm.name}" is reverted, and off`);
  return outcome;
}

async function tryOutAll(
  context: Context,
  vms: readonly VmItem[],
  planOf: (vm: VmItem) => Revert,
): Promise<ExitCode> {
  const code = await previewEach(context, vms, (vm) => tryOut(context, vm, planOf(vm).body));
  if (!context.options.quiet) context.err.line("Nothing was done.");
  return code;
}

async function tryOut(context: Context, vm: Named, body: Body): Promise<ExitCode> {
  const cluster = await context.cluster();
  const plan = await cluster.call("POST /vms/{uuid}/snapshots/revert?dry_run=true", { uuid: vm.uuid, body });
  showPlan(context, vm.name, plan);
  const details = { snapshot: body.name, dryrun: true, ...plan };
  const outcome = { vm, said: "would be reverted", operation: undefined, state: "unbegun", details } as const;
  context.printer.collect(OUTCOME_VIEW, [outcome]);
  return ExitCode.ok;
}
