// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { DomainSummary } from "../domain_xml/mod.ts";
import { readMark } from "../domain_xml/marks.ts";
import { mayBeUnfinished } from "../domain_xml/copies/snapshots.ts";
import type { HostMonitor } from "../host/monitor.ts";
import { errorDetail } from "../model/error.ts";
import { isTransient } from "./operations/collision.ts";
import { inBackground } from "../std/background.ts";
import type { VmWork } from "./changes/work.ts";
import type { DesiredStates } from "./guest/desired_states.ts";
import type { Thaws } from "./guest/thaws.ts";
import type { VmHooks } from "./interfaces/hooks.ts";
import type { LocalVms } from "./local/local_vms.ts";
import type { Snapshots } from "./snapshots/snapshots.ts";
import type { TemporarySnapshots } from "./snapshots/temporary.ts";
import type { Streams } from "./streams/streams.ts";
import { hasStreamMark } from "../domain_xml/copies/streams.ts";
import type { OwedGuests } from "./owed/owed_guests.ts";
import type { VmQueue } from "./queue/queue.ts";
import { asSchedule } from "./queue/requester.ts";
import { busyCause } from "./queue/errors.ts";

interface DiskRecoveryOptions {
  readonly monitor: Pick<HostMonitor, "domain" | "domains">;
  readonly vms: Pick<LocalVms, "refresh">;
  readonly work: VmWork;
  readonly queue: Pick<VmQueue, "has" | "list">;
  readonly snapshots: () => Promise<Snapshots>;
  readonly temporarySnapshots: () => Promise<Pick<TemporarySnapshots, "recover">>;
  readonly hooks: VmHooks;
  readonly streams: Pick<Streams, "resume" | "review">;
  readonly thaws: Pick<Thaws, "follow">;
  readonly owed: Pick<OwedGuests, "attempted">;
  readonly desired: Pick<DesiredStates, "isLeftOver">;
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** How long after a failure unfinished work is tried again. A merge may take long before it fails. */
const RETRY_MS = 60_000;
/** Ends work on disks that a crash has interrupted, here or on the host that had the VM. */
export class DiskRecovery {
  readonly #o: DiskRecoveryOptions;
  /** Definitions without such work. A summary stays the same object until its definition changes. */
  readonly #clean = new WeakSet<DomainSummary>();
  /** When the work on a VM has failed last, on the monotonic clock. */
  readonly #failed = new Map<string, number>();

  constructor(options: DiskRecoveryOptions) {
    this.#o = options;
  }

  /** See Snapshots.settle. */
  async settle(uuid: string): Promise<void> {
    if (mayBeUnfinished(this.#o.monitor.domain(uuid)?.xml)) await (await this.#o.snapshots()).settle(uuid);
  }

  /** Begins the work that is left on each VM, in the background. */
  resumeAll(): void {
    const { monitor, work, hooks, streams, thaws, health } = this.#o;
    streams.review();
    const open = new Set<string>();
    for (const { uuid, xml, summary } of monitor.domains()) {
      if (xml === undefined || this.#clean.has(summary)) continue;
      const hasStreams = hasStreamMark(xml);
      if (hasStreams) streams.resume(uuid);
      if (
        !mayBeUnfinished(xml) && readMark(xml, "frozen") === undefined &&
        !hooks.diskCleanups.some((cleanup) => cleanup.isNeeded(xml))
      ) {
        if (!hasStreams) this.#clean.add(summary);
        continue;
      }
      open.add(uuid);
      const isDue = performance.now() - (this.#failed.get(uuid) ?? -Infinity) >= RETRY_MS;
      // A frozen guest waits for no other work.
      const thawing = readMark(xml, "frozen") === undefined ? undefined : thaws.follow(uuid);
      if (isDue && !work.isClosing && !this.#isUnderWay(uuid)) {
        inBackground(asSchedule(() => this.#recover(uuid, thawing)));
      }
    }
    for (const vm of this.#failed.keys()) {
      if (!open.has(vm) && this.#failed.delete(vm)) health?.clear(`disks ${vm}`);
    }
  }

  #isUnderWay(uuid: string): boolean {
    const { queue } = this.#o;
    return queue.has(uuid, "recovery", "merge") ||
      queue.list(uuid).waiting.some(({ kind }) => kind === "recovery");
  }

  /** The work needs a guest that a crash has left paused to run again. `thawing` sees to that for 0.6.0. */
  async #finish(uuid: string, thawing: Promise<void> | undefined): Promise<void> {
    const { monitor, vms, hooks, owed, desired } = this.#o;
    await owed.attempted(uuid, "resume");
    await thawing;
    // After a failover, the work is the new host's. If the storage cannot tell, the steps will report that.
    if (await desired.isLeftOver(uuid).catch((error) => isDefect(error) && Promise.reject(error))) return;
    // The work for which it has waited has usually left nothing.
    const xml = monitor.domain(uuid)?.xml;
    const cleanups = hooks.diskCleanups.filter((cleanup) => cleanup.isNeeded(xml));
    for (const cleanup of cleanups) if (!cleanup.needsOtherPools) await cleanup.run(uuid);
    try {
      if (mayBeUnfinished(xml)) await (await this.#o.temporarySnapshots()).recover(uuid);
    } finally {
      // One of them may end a job of libvirt that has kept the merge from beginning.
      for (const cleanup of cleanups) if (cleanup.needsOtherPools) await cleanup.run(uuid);
    }
    if (mayBeUnfinished(monitor.domain(uuid)?.xml)) await (await this.#o.snapshots()).tidy(uuid);
    await vms.refresh(uuid);
  }

  /** It waits in the queue, since a VM with frequent backups may never be found idle. */
  async #recover(uuid: string, thawing: Promise<void> | undefined): Promise<void> {
    const { work, health, log } = this.#o;
    try {
      await work.queued(
        uuid,
        "recover the disks of",
        { kind: "recovery" },
        () => this.#finish(uuid, thawing),
      );
      // A VM with frequent backups may never be found without a mark.
      if (this.#failed.delete(uuid)) health?.clear(`disks ${uuid}`);
    } catch (error) {
      if (isDefect(error)) throw error;
      if (busyCause(error) || isTransient(error)) return;
      this.#failed.set(uuid, performance.now());
      if (
        health?.report(`disks ${uuid}`, {
          code: "disk_work_stuck",
          subject: `vm:${uuid}`,
          reason: errorDetail(error),
        }) ?? true
      ) {
        logFailure(log, "warn", "cannot finish the work on the disks of a VM yet", error, { vm: uuid });
      }
    }
  }
}
