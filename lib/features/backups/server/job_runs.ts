// SPDX-License-Identifier: GPL-2.0-or-later
import type { Forwarder } from "../../../api/pipeline/forwarder.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { isDefect } from "../../../diagnostics/defect.ts";
import { errorDetail, VirtxError } from "../../../model/error.ts";
import { msg, withFields } from "../../../model/message.ts";
import { vmsOfJob } from "../../../scheduler/jobs/coverage.ts";
import { byName } from "../../../std/by_name.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import { JobRunSchema, type JobVm, type RunOutcome } from "../schema/job_runs.ts";
import type { StoredJob } from "../schema/jobs.ts";
import { jobOf, type PlanStatus } from "./plans.ts";

const HOSTS_AT_ONCE = 32;
const ANSWER_MS = 5_000;
const WAITING: RunOutcome = { state: "waiting", backup: "", reason: "" };

interface Options {
  readonly inventory: Inventory;
  readonly hostUuid: string;
  readonly forwarder: Pick<Forwarder, "read">;
  readonly isPrototype: (host: string) => boolean;
  readonly service: { readonly backupPlans: Iterable<PlanStatus>; readonly wake: () => void };
}

/** How far the requested run of a job has got. A host that is asked begins what is due at once. */
export class JobRuns {
  constructor(private readonly o: Options) {}

  onThisHost(job: StoredJob): readonly JobVm[] {
    const { inventory, hostUuid, service } = this.o;
    const plans = new Map(
      [...service.backupPlans].filter((plan) => jobOf(plan)?.name === job.name).map((
        plan,
      ) => [plan.vm, plan]),
    );
    const items = vmsOfJob(inventory, job, hostUuid).map(({ uuid: vm, name }) => {
      const run = plans.get(vm)?.run;
      return { vm, name, ...run?.requested === job.requested ? run.outcome : WAITING };
    });
    const states = new Set(items.map(({ state }) => state));
    if (states.has("waiting") && !states.has("running")) service.wake();
    return items;
  }

  async everywhere(job: StoredJob, signal: AbortSignal): Promise<readonly JobVm[]> {
    const byHost = Map.groupBy(vmsOfJob(this.o.inventory, job), ({ host }) => host);
    const parts = await mapConcurrently(HOSTS_AT_ONCE, [...byHost], async ([host, vms]) => {
      // A VM that its host leaves out has just moved.
      let otherwise = WAITING;
      const reported = await this.#ask(host, job, signal).catch((error) => {
        if (isDefect(error) && !signal.aborted) throw error;
        otherwise = { state: "unknown", backup: "", ...withFields("reason", errorDetail(error)) };
        return [];
      });
      const known = new Map(reported.map((item) => [item.vm, item]));
      return vms.map(({ uuid: vm, name }) => known.get(vm) ?? { vm, name, ...otherwise });
    });
    return parts.flat().sort(byName);
  }

  async #ask(host: string, job: StoredJob, signal: AbortSignal): Promise<readonly JobVm[]> {
    const { hostUuid, forwarder, isPrototype } = this.o;
    if (host === hostUuid) return this.onThisHost(job);
    if (isPrototype(host)) {
      throw new VirtxError("conflict", msg`its host runs openSUSE/virtx, which makes no backups`);
    }
    const path = `/backup-jobs/${encodeURIComponent(job.name)}/run?host=${host}`;
    const run = JobRunSchema.safeParse(await forwarder.read(host, path, ANSWER_MS, signal)).data;
    if (run === undefined) throw new VirtxError("unreachable", msg`the answer of its host is not valid`);
    return run.requested === job.requested ? run.items : [];
  }
}
