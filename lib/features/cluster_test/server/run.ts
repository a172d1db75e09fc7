// SPDX-License-Identifier: GPL-2.0-or-later
import { orFailure } from "../../../model/error.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { testName } from "../../../model/test_vm.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { hostsAfter, type TestPlan } from "../model/plan.ts";
import type { TestApi } from "./api.ts";
import type { Fixtures } from "./fixtures.ts";
import type { Results } from "./results.ts";
import { checkFencing, checkNetworks, checkPool } from "./site_checks.ts";
import { VmChecks } from "./vm_checks.ts";

export interface RunOptions {
  readonly api: TestApi;
  readonly results: Results;
  readonly fixtures: Fixtures;
  /** Hosts at a time. */
  readonly parallel: number;
  readonly cpuModel: string;
}

/** Runs all checks. After a cancellation, it returns once no request is under way. */
export async function runChecks(
  plan: TestPlan,
  { api, results, fixtures, parallel, cpuModel }: RunOptions,
): Promise<void> {
  for (const { name, obstacle } of plan.hosts) {
    if (obstacle) results.add({ check: "host", host: name, target: "" }, obstacle);
  }
  const hosts = plan.hosts.filter(({ obstacle }) => !obstacle);
  // All at once, so that a pool that hangs delays no other.
  const pools = await Promise.all(
    plan.pools.map(async (pool) => ({ pool, working: await checkPool(api, results, pool, hosts) })),
  );
  await checkNetworks(api, results, hosts);
  await checkFencing(api, results, hosts, plan.allHosts);
  if (api.cancelled.aborted) return;
  if (pools.every(({ working }) => working.length === 0)) {
    return results.add(
      { check: "start", host: "", target: "" },
      {
        result: "failed",
        detail: "No VM was tested",
        remedy: "Select a host that is up and not in maintenance, and a pool that works there",
      },
    );
  }

  const cd = await results.attempt(
    { check: "image", host: "", target: SHARED_ROOT },
    () => fixtures.addCd(results.id),
  );
  if (!cd) return;
  let count = 0;
  await forEachConcurrently(parallel, hosts, async (host) => {
    for (const { pool, working } of pools) {
      if (api.cancelled.aborted || !working.includes(host)) continue;
      const name = `${testName(results.id)}-${++count}`;
      const next = hostsAfter(host, working).find(({ arch }) => arch === host.arch);
      const checks = new VmChecks(api, results, { name, host, pool, next, cd: cd.value, cpuModel });
      await checks.run();
      // The final cleanup tries again, and reports a failure.
      for (const uuid of checks.created) await orFailure(fixtures.removeVm(results.id, uuid));
    }
  });
}
