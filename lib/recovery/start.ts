// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../client/cluster.ts";

import { requestFor } from "../client/routes.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import { VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import { requireRoot } from "../setup/examination.ts";
import type { Report } from "../setup/report.ts";
import { onSharedStorage } from "../setup/shared_files.ts";
import { attempt, withLocalCluster } from "./local_cluster.ts";
import { type LostVm, readPlan, writePlan } from "./plan.ts";
import { RemoteBatch } from "../client/batches.ts";
import { BATCH_MAX, isSettled, START_ROUTE } from "../model/batch.ts";
import { sanitize } from "../cli/output/sanitize.ts";
import { problemError } from "../http/answer_error.ts";
import { inBackground } from "../std/background.ts";

const LOOK_MS = 200;
/** A host that has just started refuses some things for a while. */
const RETRIES = 15;

/**
 * `virtxd recover --start`: starts the VMs that ran at the lost site, in the order of a failover, each
 * on the best host. Then it gives back high availability. A repetition only does what is left.
 * @returns whether all is done
 * @throws VirtxError conflict: no recovery waits for this
 */
export async function startRecovered(report: Report): Promise<boolean> {
  requireRoot();
  return await onSharedStorage((tree) =>
    withLocalCluster(async (cluster) => {
      const plan = await readPlan(tree);
      if (!plan?.isPrepared) {
        throw new VirtxError("conflict", "No recovery is in progress: start one with virtxd recover");
      }
      const left = new Map(
        plan.vms.filter(({ ran, policy }) => ran || policy).map((vm) => [vm.uuid, vm]),
      );
      const finish = async (vm: LostVm, failure?: string): Promise<void> => {
        const { uuid, name, ran, policy } = vm;
        if (failure !== undefined) return report.step("failed", sanitize(`VM ${name}: ${failure}`));
        if (ran) report.step("started", sanitize(`VM ${name}`));
        // Somebody may stop it before the next repetition.
        left.set(uuid, { ...vm, ran: false });
        if (!policy || await attempt(report, "guarded", `VM ${name}`, () => protect(cluster, uuid, policy))) {
          left.delete(uuid);
        }
        await writePlan(tree, { ...plan, vms: [...left.values()] });
      };
      const states = new Map((await cluster.vms()).map(({ uuid, runstate }) => [uuid, runstate]));
      const off: LostVm[] = [];
      for (const vm of [...left.values()].sort(byOrder)) {
        const state = states.get(vm.uuid);
        if (!vm.ran) await finish(vm);
        else if (state === undefined) await finish(vm, "no host has it; take it over with virtx vm register");
        else if (OFF.includes(state)) off.push(vm);
        else await finish(vm);
      }
      for (let from = 0; from < off.length; from += BATCH_MAX) {
        await startAll(cluster, report, off.slice(from, from + BATCH_MAX), finish);
      }
      if (left.size === 0) await writePlan(tree, undefined);
      report.line(
        left.size === 0 ? "The recovery is complete." : "Fix these problems, then run the command again.",
      );
      return left.size === 0;
    })
  );
}

function byOrder({ policy: a }: LostVm, { policy: b }: LostVm): number {
  return (a?.order ?? 0) - (b?.order ?? 0) || (b?.priority ?? -1) - (a?.priority ?? -1);
}

/** @param vms sorted by HA order */
async function startAll(
  cluster: Cluster,
  report: Report,
  vms: readonly LostVm[],
  onEnd: (vm: LostVm, failure?: string) => Promise<void>,
): Promise<void> {
  const orders = [...new Set(vms.map(({ policy }) => policy?.order ?? 0))];
  const items = vms.map((
    { uuid, policy },
  ) => ({ uuid, place: "best", stage: orders.indexOf(policy?.order ?? 0) } as const));
  // One at a time, so that each is placed with those before it in view.
  const batch = await RemoteBatch.create(cluster, {
    route: START_ROUTE,
    items,
    ordered: true,
    parallel: 1,
    retries: RETRIES,
  });
  using listeners = new DisposableStack();
  for (const [signal, code] of [["SIGINT", 130], ["SIGTERM", 143]] as const) {
    const stop = (): void =>
      inBackground(
        batch.setMode("stop").catch(() =>
          report.line(`To stop the remaining starts: virtx operation cancel ${batch.id}`)
        ).then(() => Deno.exit(code)),
      );
    Deno.addSignalListener(signal, stop);
    listeners.defer(() => Deno.removeSignalListener(signal, stop));
  }
  const open = new Map(vms.map((vm) => [vm.uuid, vm]));
  for (;; await delay(LOOK_MS)) {
    const status = await batch.poll("run");
    for (const { uuid, error } of status?.items.filter(isSettled) ?? []) {
      const vm = open.get(uuid);
      open.delete(uuid);
      if (vm) await onEnd(vm, error?.detail);
    }
    if (status?.error) throw problemError(status.error);
    if (status?.state === "completed") return;
  }
}

async function protect(cluster: Cluster, uuid: string, policy: NonNullable<LostVm["policy"]>): Promise<void> {
  const { maxRestarts: maxrestarts, maxHostLosses: maxhostlosses, acceptsNoWatchdog: nowatchdog } = policy;
  const { priority, order } = policy;
  const body = { class: policy.class, priority, order, maxrestarts, maxhostlosses, nowatchdog };
  await cluster.change(requestFor("PUT /vms/{uuid}/ha", { uuid, body }));
}
