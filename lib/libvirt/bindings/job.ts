// SPDX-License-Identifier: GPL-2.0-or-later
import { JobType } from "./constants.ts";
import type { TypedParameters } from "./typed_params.ts";

/**
 * The current or last job of a domain (virDomainGetJobStats), mostly a migration. Sizes are in bytes, times
 * in milliseconds, rates per second. What libvirt does not report, or not yet, is undefined.
 */
export interface DomainJob {
  /** virDomainJobType, {@link JobType} */
  readonly type: number;
  /** virDomainJobOperation, {@link JobOperation} */
  readonly operation: number;
  readonly timeElapsedMs: number | undefined;
  /** libvirt only knows it for jobs that are sure to end. Migrations are not. */
  readonly timeRemainingMs: number | undefined;
  /** Memory and disks together. Pages that are sent again count again, but only in `dataProcessed`. */
  readonly dataTotal: number | undefined;
  readonly dataProcessed: number | undefined;
  readonly dataRemaining: number | undefined;
  /** Of the disks that are copied. What the guest writes again is added to both. */
  readonly diskTotal?: number | undefined;
  readonly diskProcessed?: number | undefined;
  readonly memoryTotal: number | undefined;
  readonly memoryProcessed: number | undefined;
  readonly memoryRemaining: number | undefined;
  /** How fast memory is sent, in bytes per second. */
  readonly memoryRate: number | undefined;
  /** How fast the guest writes to its memory, in bytes per second. Whole pages are counted. */
  readonly memoryDirtyRate: number | undefined;
  /** How many times the whole memory has been passed over. */
  readonly iteration: number | undefined;
  /** Pages that a guest in post-copy has requested from the source. */
  readonly postCopyRequests: number | undefined;
  /** How long the guest is stopped: the expected time during the job, the actual one afterwards. */
  readonly downtimeMs: number | undefined;
  readonly setupMs: number | undefined;
  /** The share of processor time that is withheld from the guest, in percent, so that it writes less. */
  readonly autoConvergeThrottle: number | undefined;
  /** Why it failed. */
  readonly error: string | undefined;
}

/** Reads the figures of a job with this virDomainJobType. Undefined if there is no job. */
export function readJob(type: number, figures: TypedParameters): DomainJob | undefined {
  return type === JobType.none ? undefined : jobOf(type, figures);
}

/**
 * Reads the figures of a job that has just ended (virConnectDomainEventJobCompletedCallback). They contain no
 * virDomainJobType, only whether the job succeeded. An aborted job counts as failed.
 */
export function readEndedJob(figures: TypedParameters): DomainJob {
  return jobOf(figures.boolean("success") === false ? JobType.failed : JobType.completed, figures);
}

function jobOf(type: number, figures: TypedParameters): DomainJob {
  return {
    type,
    operation: figures.number("operation") ?? 0,
    timeElapsedMs: figures.number("time_elapsed"),
    timeRemainingMs: figures.number("time_remaining"),
    dataTotal: figures.number("data_total") ?? figures.number("disk_total"),
    dataProcessed: figures.number("data_processed") ?? figures.number("disk_processed"),
    dataRemaining: figures.number("data_remaining"),
    diskTotal: figures.number("disk_total"),
    diskProcessed: figures.number("disk_processed"),
    memoryTotal: figures.number("memory_total"),
    memoryProcessed: figures.number("memory_processed"),
    memoryRemaining: figures.number("memory_remaining"),
    memoryRate: figures.number("memory_bps"),
    memoryDirtyRate: product(figures.number("memory_dirty_rate"), figures.number("memory_page_size")),
    iteration: figures.number("memory_iteration"),
    postCopyRequests: figures.number("memory_postcopy_requests"),
    downtimeMs: figures.number("downtime"),
    setupMs: figures.number("setup_time"),
    autoConvergeThrottle: figures.number("auto_converge_throttle"),
    error: figures.string("errmsg"),
  };
}

function product(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? undefined : a * b;
}
