// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Snapshot jobs: snapshots on a schedule, with retention.
 *
 * A job is a cluster object. server/schedule.ts runs it for this host's VMs through the core's snapshots, and
 * server/retention.ts chooses what to delete. Coverage, timing and retries are those of backup jobs, in
 * scheduler/jobs/.
 */
import type { FeatureHost, ServerFeature } from "../../daemon/feature.ts";
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { inBackground } from "../../std/background.ts";
import { once } from "../../std/once.ts";
import { addSnapshotJobOperations } from "./routes/jobs.ts";
import { SNAPSHOT_JOBS, type StoredJob } from "./schema/job.ts";
import type { JobRunner } from "./server/runner.ts";
import { jobAssociations } from "../../scheduler/jobs/associations.ts";
import { scheduledOperations } from "../../scheduler/jobs/scheduled_operations.ts";

export const snapshotJobsFeature: ServerFeature<{ readonly jobs: ClusterObjects<StoredJob | undefined> }> = {
  objectKinds: [{ id: "SnapshotJobObject", kind: SNAPSHOT_JOBS }],

  open(host) {
    const jobs = host.core.kinds.of(SNAPSHOT_JOBS);
    const runner = once(() => openRunner(host));
    let hadJobs = false;
    const pass = async (): Promise<void> => {
      const all = [...jobs.cached.values()];
      hadJobs ||= all.length > 0;
      if (hadJobs && !host.core.vms.primitives.work.isClosing) await (await runner()).pass(all);
    };
    const logFailure = (error: unknown): void =>
      logPeriodicFailure(host.context.log, "cannot run a snapshot job", error);
    // Not awaited, so that a long merge delays no other VM.
    host.every(15_000, "take the scheduled snapshots", () => inBackground(pass().catch(logFailure)), {
      keepsPace: true,
    });
    return { jobs };
  },

  associations: ({ kinds, hostUuid }) => [jobAssociations("snapshot-job", kinds.of(SNAPSHOT_JOBS), hostUuid)],

  addRoutes({ endpoints, inventory, clock, peerOf }, { jobs }) {
    const runsJobs = (host: string): boolean => !peerOf(host)?.prototype;
    addSnapshotJobOperations(endpoints, { jobs, inventory, clock, runsJobs });
  },
};

async function openRunner({ core, context: { clock, log, health } }: FeatureHost): Promise<JobRunner> {
  const { hostUuid, inventory, hypervisor, cluster, vms } = core;
  const { JobRunner } = await import("./server/runner.ts");
  return new JobRunner({
    snapshots: await vms.disks.snapshots(),
    definitionOf: (vm) => hypervisor.definition(vm),
    queue: vms.primitives.queue,
    closing: vms.primitives.work.closing,
    track: scheduledOperations(core),
    runsJobs: (host) => !cluster.member(host)?.peer.prototype,
    isAtRemote(vm) {
      const reservation = vms.primitives.remoteVms.cached.get(vm);
      return reservation !== undefined && !reservation.isReleased;
    },
    isUnsure: () => core.unsure() !== undefined,
    inventory,
    hostUuid,
    clock,
    log,
    health,
  });
}
