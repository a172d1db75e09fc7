// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainJob } from "../../libvirt/bindings/job.ts";
import type { VmMigrateOptions } from "../../model/vm.ts";
import { ceilSize } from "../../model/sizes.ts";
import { type Headroom, REKEYING_AHEAD } from "./rekeying.ts";

/** What to do now so that a migration ends. */
export type ConvergenceAction =
  | { readonly kind: "none" }
  /** Allow the guest to be paused for this long at the end of the migration. */
  | { readonly kind: "downtime"; readonly ms: number }
  /** Switch to post-copy: let the guest run on the target from now on. */
  | { readonly kind: "postcopy" }
  | { readonly kind: "giveup"; readonly reason: string };

/**
 * QEMU's default for how long the guest may be paused at the end, and the maximum to which it is raised, in
 * milliseconds.
 */
const DOWNTIME_MS = 300;
const DOWNTIME_MAX_MS = 4_800;

/** The first pass sends all of the memory, so the first passes tell nothing. */
const FIRST_PASSES = 2;
/**
 * How many passes throttling may take to show an effect. QEMU increases it in steps, which take a pass or two
 * each.
 */
const THROTTLE_PASSES = 12;
/** The percentage of processor time taken away from a guest that cannot be throttled further. */
const THROTTLE_MAX = 99;

/**
 * Makes sure that a migration ends. After each pass over the memory in which the guest wrote too much again,
 * it takes the mildest measure that is left: allow a longer pause, twice as long each time; wait for QEMU to
 * throttle the guest; switch to post-copy; give up. After the deadline, only post-copy and giving up are
 * left.
 */
export class Convergence {
  readonly #o: Pick<VmMigrateOptions, "deadline" | "convergence">;
  #downtimeMs = DOWNTIME_MS;
  /** The last pass that was looked at. */
  #pass = FIRST_PASSES;
  /** When all measures but throttling had been taken. */
  #waitingSince: number | undefined;
  #postcopy = false;

  constructor(options: Pick<VmMigrateOptions, "deadline" | "convergence">) {
    this.#o = options;
  }

  /** How long the guest may be paused at the moment, in milliseconds. */
  get downtimeMs(): number {
    return this.#downtimeMs;
  }

  /**
   * Decides by libvirt's figures of the job, and by how long it has been running.
   * @param headroom if the migration must end before its TLS keys are renewed
   */
  next(job: DomainJob, elapsedMs: number, headroom?: Headroom): ConvergenceAction {
    // Post-copy ends by itself, and cannot be undone. An earlier process may have started it.
    if (this.#postcopy || job.postCopyRequests) return { kind: "none" };
    if (headroom && headroom.abortBytes <= 0) return { kind: "giveup", reason: REKEYING_AHEAD };
    if (headroom && headroom.postCopyBytes <= 0 && this.#allows("postcopy")) return this.#startPostCopy();
    const { deadline } = this.#o;
    if (deadline > 0 && elapsedMs >= deadline * 1_000) {
      if (this.#allows("postcopy")) return this.#startPostCopy();
      return { kind: "giveup", reason: `it exceeded its time limit of ${deadline} s: ${progressOf(job)}` };
    }
    const pass = job.iteration ?? 0;
    if (pass <= this.#pass) return { kind: "none" };
    this.#pass = pass;
    if (expectedDowntimeMs(job) <= this.#downtimeMs || !isFallingBehind(job)) return { kind: "none" };
    return this.#measure(job, pass);
  }

  #measure(job: DomainJob, pass: number): ConvergenceAction {
    if (this.#allows("downtime") && this.#downtimeMs < DOWNTIME_MAX_MS) {
      this.#downtimeMs = Math.min(2 * this.#downtimeMs, DOWNTIME_MAX_MS);
      return { kind: "downtime", ms: this.#downtimeMs };
    }
    const since = this.#waitingSince ??= pass;
    const throttled = !this.#allows("throttle") || (job.autoConvergeThrottle ?? 0) >= THROTTLE_MAX ||
      pass - since >= THROTTLE_PASSES;
    if (!throttled) return { kind: "none" };
    if (this.#allows("postcopy")) return this.#startPostCopy();
    if (!this.#allows("giveup")) return { kind: "none" };
    return { kind: "giveup", reason: `the guest writes faster than its memory is sent: ${progressOf(job)}` };
  }

  #startPostCopy(): ConvergenceAction {
    this.#postcopy = true;
    return { kind: "postcopy" };
  }

  #allows(measure: VmMigrateOptions["convergence"][number]): boolean {
    return this.#o.convergence.includes(measure);
  }
}

/** How long the guest would be paused if it stopped now, in milliseconds. */
export function expectedDowntimeMs({ memoryRemaining = 0, memoryRate = 0 }: Partial<DomainJob>): number {
  return memoryRate > 0 ? Math.round(1_000 * memoryRemaining / memoryRate) : Infinity;
}

/**
 * Whether the guest writes at least half as fast as its memory is sent. Otherwise each pass halves what is
 * left. QEMU reports a rate as 0 until it has measured it, and a small guest is in its last pass by then.
 */
function isFallingBehind({ memoryRate = 0, memoryDirtyRate = Infinity }: DomainJob): boolean {
  return memoryRate > 0 && 2 * memoryDirtyRate >= memoryRate;
}

function progressOf(job: DomainJob): string {
  const mib = (bytes = 0) => Math.round(bytes / 2 ** 20);
  if (job.diskTotal && !job.memoryTotal) {
    return `${ceilSize(mib(job.diskTotal - (job.diskProcessed ?? 0)))} of its disks left to copy`;
  }
  return `pass ${job.iteration ?? 0} over its memory, ${ceilSize(mib(job.memoryRemaining))} left, ${
    mib(job.memoryDirtyRate)
  } MiB/s written, ${mib(job.memoryRate)} MiB/s sent`;
}
