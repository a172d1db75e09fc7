// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../client/cluster.ts";

import { requestFor } from "../client/routes.ts";
import { HEADERS } from "../http/headers.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import { MigrationType } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import { requireRoot } from "../setup/examination.ts";
import type { Report } from "../setup/report.ts";
import { onSharedStorage } from "../setup/shared_files.ts";
import { attempt, withLocalCluster } from "./local_cluster.ts";
import { type LostVm, readPlan, writePlan } from "./plan.ts";

const LOOK_MS = 200;

/**
 * `virtxd recover --start`: starts the VMs that ran at the lost site, by their order and priority, each on
 * the best host. Then it gives back high availability. A repetition only does what has failed.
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
      for (const vm of [...left.values()].sort(byOrder)) {
        const { uuid, name, ran, policy } = vm;
        if (ran && !await attempt(report, "started", `VM ${name}`, () => start(cluster, uuid))) continue;
        // Somebody may stop it before the next repetition.
        left.set(uuid, { ...vm, ran: false });
        if (!policy || await attempt(report, "guarded", `VM ${name}`, () => protect(cluster, uuid, policy))) {
          left.delete(uuid);
        }
        await writePlan(tree, { ...plan, vms: [...left.values()] });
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

async function start(cluster: Cluster, uuid: string): Promise<void> {
  const vm = (await cluster.vms()).find((vm) => vm.uuid === uuid);
  if (vm === undefined) {
    throw new VirtxError("no_such_vm", "no host has it; take it over with virtx vm register");
  }
  if (!OFF.includes(vm.runstate)) return;
  const { items } = await cluster.call("GET /vms/{uuid}/placement", { uuid });
  const best = items.find(({ fits }) => fits)?.host ?? vm.host;
  if (best !== vm.host) {
    const move = { host: best, migration_type: MigrationType.cold };
    const { headers } = await cluster.change(
      requestFor("POST /vms/{uuid}/runstate/migrate", { uuid, body: move }),
    );
    await untilEnded(cluster, headers.get(HEADERS.operation) ?? "");
  }
  await cluster.change(requestFor("POST /vms/{uuid}/runstate/boot", { uuid }));
}

async function untilEnded(cluster: Cluster, id: string): Promise<void> {
  for (;; await delay(LOOK_MS)) {
    const { state, error } = await cluster.operation(id);
    if (error !== undefined) throw error;
    if (state !== "running") return;
  }
}

async function protect(cluster: Cluster, uuid: string, policy: NonNullable<LostVm["policy"]>): Promise<void> {
  const { maxRestarts: maxrestarts, maxHostLosses: maxhostlosses, acceptsNoWatchdog: nowatchdog } = policy;
  const { priority, order } = policy;
  const body = { class: policy.class, priority, order, maxrestarts, maxhostlosses, nowatchdog };
  await cluster.change(requestFor("PUT /vms/{uuid}/ha", { uuid, body }));
}
