// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainJob } from "../../libvirt/bindings/job.ts";
import { MigrationState } from "../../model/enums.ts";
import type { Operation } from "../../model/operation.ts";
import type { MigrationInfo } from "../../model/vm.ts";
import { expectedDowntimeMs } from "./convergence.ts";
import { originOf } from "../operations/migration_origin.ts";
import type { OperationProgress } from "../operations/operation_handle.ts";
import { safe, withFields } from "../../model/message.ts";
import { isGivenUpMigration, isOwnMigrationEnd } from "../../model/plain_texts.ts";
import { coded } from "../../model/message_codes.ts";

const MIB = 2 ** 20;

/** For a VM without a known migration. */
export const NO_MIGRATION: MigrationInfo = {
  state: MigrationState.none,
  progress: {
    total: 0,
    transferred: 0,
    remaining: 0,
    rate: 0,
    dirtyrate: 0,
    iteration: 0,
    downtime: 0,
    downtimelimit: 0,
    timeleft: 0,
    throttle: 0,
  },
  source: "",
  target: "",
  ts: 0,
  te: 0,
  reason: "",
};

/** Converts libvirt's figures of a running or finished job to the units of the API. */
export function progressOf(job: Partial<DomainJob>, downtimelimit: number): MigrationInfo["progress"] {
  const { dataTotal = 0, dataProcessed = 0, dataRemaining = 0, timeElapsedMs, memoryDirtyRate = 0 } = job;
  // Local disks are sent before the memory, and libvirt tells no rate for them.
  const rate = job.memoryRate || (timeElapsedMs ? 1_000 * dataProcessed / timeElapsedMs : 0);
  const expected = expectedDowntimeMs(job);
  return {
    total: Math.round(dataTotal / MIB),
    transferred: Math.round(dataProcessed / MIB),
    remaining: Math.round(dataRemaining / MIB),
    rate: rate / MIB,
    dirtyrate: memoryDirtyRate / MIB,
    iteration: job.iteration ?? 0,
    downtime: Math.round(job.downtimeMs ?? (Number.isFinite(expected) ? expected : 0)),
    downtimelimit,
    // What the guest writes in the meantime has to be sent as well. That is a geometric series, which
    // converges only if the guest writes more slowly than its memory is sent.
    timeleft: rate > memoryDirtyRate ? Math.round(1_000 * dataRemaining / (rate - memoryDirtyRate)) : 0,
    throttle: job.autoConvergeThrottle ?? 0,
  };
}

/**
 * The progress of a migration in the form that all operations have, or undefined before its first figures.
 */
export function remainder({ progress, target }: MigrationInfo = NO_MIGRATION): OperationProgress | undefined {
  const { total, remaining, rate, timeleft } = progress;
  return total === 0 ? undefined : { total, done: Math.max(0, total - remaining), rate, timeleft, target };
}

/** What the VM's current host knows about a migration that another host carried out. */
export interface Arrival {
  /** UUID of this host, which has the VM. So a failed migration began here, and any other one ended here. */
  readonly here: string;
  /** The figures of the migration that brought it, if libvirt still has them. */
  readonly job: DomainJob | undefined;
  /** Whether a host still shows the VM as leaving, so that the migration is not settled. */
  readonly isLeaving: (source: string) => boolean;
}

/**
 * The last migration of a VM according to its record, for a host that did not carry it out in this process:
 * the target, or the source after a restart. It counts as active until its source has settled it.
 */
export function lastMigration(
  operation: Operation | undefined,
  { here, job, isLeaving }: Arrival,
): MigrationInfo {
  if (operation === undefined) return NO_MIGRATION;
  const { ts, te, msg, status } = operation;
  if (status === "failed") {
    const why = isOwnMigrationEnd(msg) ? safe(msg) : msg;
    const reason = withFields("reason", isGivenUpMigration(msg) ? coded("migration_given_up", why) : why);
    return { ...NO_MIGRATION, state: MigrationState.failed, source: here, ts, te, ...reason };
  }
  const source = originOf(msg);
  const progress = job === undefined ? NO_MIGRATION.progress : { ...progressOf(job, 0), timeleft: 0 };
  const arrival = { ...NO_MIGRATION, source, target: here, progress, ts };
  return status === "started" || isLeaving(source)
    ? { ...arrival, state: MigrationState.active }
    : { ...arrival, state: MigrationState.completed, te };
}
