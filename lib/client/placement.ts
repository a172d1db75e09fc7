// SPDX-License-Identifier: GPL-2.0-or-later
import type { CapacityPlan, Rebalancing, RebalancingLimits, WhatIf } from "../model/capacity.ts";
import type { ClusterCpu } from "../model/cluster_cpu.ts";
import { VirtxError } from "../model/error.ts";
import type { HostSettings } from "../model/host_settings.ts";
import type { MigrationVerdict, Vmdef } from "../model/vm.ts";
import type { Cluster } from "./cluster.ts";
import { fieldsOf } from "./fields.ts";
import { readVerdict } from "./migrations.ts";

/** How long a plan may take, and how long a command waits for what it only shows in addition. */
const PLAN_MS = 120_000, EXTRA_MS = 2_000;

/** The verdicts of all hosts on a VM or on a new definition, the best one first. */
export async function rankHosts(
  { server }: Cluster,
  vm: string | Vmdef,
): Promise<readonly MigrationVerdict[]> {
  const { body } = typeof vm === "string"
    ? await server.request("GET", `/vms/${vm}/placement`)
    : await server.request("POST", "/placement/ranking", { vmdef: vm });
  return fieldsOf(body, "the ranking of hosts").list("items").map(readVerdict);
}

/** The settings of hosts, by UUID. Empty if the server cannot tell soon. */
export async function hostSettingsIfKnown({ server }: Cluster): Promise<ReadonlyMap<string, HostSettings>> {
  const reply = await ifAnswered(
    server.request("GET", "/placement/hosts", undefined, { timeoutMs: EXTRA_MS }),
  );
  return new Map((reply ? fieldsOf(reply.body, "the settings of hosts").list("items") : []).map((item) => {
    const told = item.raw("maintenance") === undefined ? undefined : item.object("maintenance");
    const maintenance = told &&
      { purpose: told.text("purpose"), by: told.text("by"), since: told.number("since") };
    return [item.text("host"), {
      tags: item.texts("tags"),
      failureDomain: item.text("failuredomain"),
      migrationAddress: item.textOr("migrationaddress", ""),
      maintenance,
    }];
  }));
}

/** The CPU model and the machine types that all hosts have. */
export async function clusterCpu({ server }: Cluster): Promise<ClusterCpu> {
  const cpu = fieldsOf((await server.request("GET", "/placement/cpu")).body, "the cluster's CPU model");
  return {
    model: cpu.text("model"),
    removed: cpu.texts("removed"),
    extra: cpu.texts("extra"),
    machines: cpu.texts("machines"),
    hosts: cpu.list("hosts").map((host) => ({
      name: host.text("name"),
      model: host.text("model"),
      machines: host.texts("machines"),
    })),
    skipped: cpu.texts("skipped"),
  };
}

/** Finds out what would not fit. */
export async function planCapacity(
  { server }: Cluster,
  question: Partial<WhatIf>,
  timeoutMs = PLAN_MS,
): Promise<CapacityPlan> {
  const plan = fieldsOf(
    (await server.request("POST", "/placement/plan", question, { timeoutMs })).body,
    "the plan",
  );
  return {
    fits: plan.flag("fits"),
    lost: plan.texts("lost"),
    vms: plan.number("vms"),
    unplaced: plan.number("unplaced"),
    homeless: plan.list("homeless").map((vm) => ({
      uuid: vm.text("uuid"),
      name: vm.text("name"),
      memory: vm.number("memory"),
      reason: vm.text("reason"),
    })),
    load: plan.number("load"),
    cases: plan.number("cases"),
    failing: plan.number("failing"),
    exhaustive: plan.flag("exhaustive"),
    unchecked: plan.texts("unchecked"),
  };
}

/** Plans migrations that mend broken rules and even out the load. */
export async function planRebalancing({ server }: Cluster, limits: RebalancingLimits): Promise<Rebalancing> {
  const { body } = await server.request("POST", "/placement/rebalancing", limits, { timeoutMs: PLAN_MS });
  const plan = fieldsOf(body, "the rebalancing");
  const moves = plan.list("moves").map((move) => ({
    vm: move.text("vm"),
    name: move.text("name"),
    source: move.text("source"),
    target: move.text("target"),
    live: move.flag("live"),
    sent: move.number("sent"),
    gain: move.text("gain"),
  }));
  return { moves, before: plan.number("before"), after: plan.number("after") };
}

/** The answer, or undefined if the server does not give one, as an earlier version or the prototype. */
export async function ifAnswered<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof VirtxError) return undefined;
    throw error;
  }
}
