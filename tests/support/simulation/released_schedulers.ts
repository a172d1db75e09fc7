// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The rules of 0.6.0 (e482d40f7), ported to the simulated host, so that the audit can be shown to find fault
 * with them. Their work enters the queue like a request, which is refused while another copy runs.
 */
import { errorMessage, VirtxError } from "../../../lib/model/error.ts";
import { inBackground } from "../../../lib/std/background.ts";
import { forEachConcurrently } from "../../../lib/std/concurrently.ts";
import { KeyedMutex } from "../../../lib/std/mutex.ts";
import { COPIES } from "../../../lib/vm/queue/rules.ts";
import type { Schedulers } from "./audit.ts";
import type { Host } from "./host.ts";
import { type Duty, type DutyKind, HOUR, jobNameOf, MINUTE, SECOND } from "./site.ts";

export function releasedSchedulers(host: Host, wake: (kind: DutyKind, beatMs?: number) => void): Schedulers {
  const { health, log, queue, world: { clock } } = host;
  const lanes = new KeyedMutex();
  const vms = new KeyedMutex();
  const retryAt = new Map<Duty, number>();
  const dueOf = (kind: DutyKind): readonly Duty[] =>
    host.duties(kind).filter((duty) => Math.max(duty.due ?? Infinity, retryAt.get(duty) ?? 0) <= clock());
  const inLane = (lane: string, run: () => Promise<unknown>): void => {
    if (!lanes.isLocked(lane)) inBackground(lanes.run(lane, run));
  };
  const keyOf = (duty: Duty): string => `${duty.kind} ${duty.vm.uuid} ${jobNameOf(duty)}`;

  /** Every error is a failure, and is followed by a pause of 15 minutes. */
  async function attempt(duty: Duty, run: () => Promise<unknown>): Promise<void> {
    if (host.closing.aborted || duty.vm.host !== host.index) return;
    try {
      await run();
      health.clear(keyOf(duty));
    } catch (error) {
      const isBusy = error instanceof VirtxError && error.code === "vm_busy";
      if (host.closing.aborted || duty.kind === "snapshot" && isBusy) return;
      retryAt.set(duty, clock() + 15 * MINUTE);
      const code = duty.kind === "snapshot" ? "snapshot_failed" : "backup_failed";
      health.report(keyOf(duty), { code, subject: `vm:${duty.vm.uuid}`, reason: errorMessage(error) });
    }
  }

  /** A worker waits for its VM, and retention only follows a success. */
  async function backUp(job: string | undefined, due: readonly Duty[]): Promise<void> {
    const rule = due[0]?.rule;
    await forEachConcurrently(
      rule && "parallel" in rule ? rule.parallel : 1,
      due,
      (duty) =>
        vms.run(duty.vm.uuid, () =>
          attempt(duty, async () => {
            const { vm, rule } = duty;
            await host.backUp(vm.uuid, job);
            const keep = typeof rule?.keep === "number" ? rule.keep : rule?.keep.last ?? 0;
            host.expire(
              vm.uuid,
              vm.backups.filter((one) => one.job === job).slice(0, -keep).map(({ name }) => name),
            );
          })),
    );
    for (const { vm } of due) await vms.run(vm.uuid, () => host.fold(vm.uuid).catch(() => {}));
    wake("backup");
  }

  async function serially(kind: DutyKind, run: (duty: Duty) => Promise<unknown>): Promise<void> {
    for (const duty of dueOf(kind)) await attempt(duty, () => run(duty));
  }

  /** A snapshot and a cycle poll for a gap. */
  function poll(duty: Duty): void {
    const { kind, vm } = duty;
    inLane(keyOf(duty), async () => {
      if (kind === "snapshot") {
        if (queue.has(vm.uuid, ...COPIES)) return wake(kind);
        return await attempt(duty, async () => {
          await host.takeSnapshot(vm.uuid, `${clock()}`, undefined);
          for (const { name } of vm.snapshots.slice(0, -2)) await host.deleteSnapshot(vm.uuid, name);
        });
      }
      await host.replicate(vm.uuid).catch((error) => {
        if (host.closing.aborted) return;
        log.warn("cannot replicate a VM", { reason: errorMessage(error) });
        wake(kind, 30 * SECOND);
      });
    });
  }

  return {
    pass(kind) {
      if (kind === "snapshot" || kind === "cycle") return dueOf(kind).forEach(poll);
      if (kind === "verification" || kind === "drill") {
        return inLane("checks", async () => {
          await serially("verification", ({ vm }) => host.verify(vm.uuid, vm.backups));
          await serially("drill", ({ vm }) => host.drill(vm.uuid, ""));
        });
      }
      for (const [job, due] of Map.groupBy(dueOf("backup"), jobNameOf)) {
        inLane(`job ${job}`, () => backUp(job, due));
      }
      inLane("folds", () => serially("fold", ({ vm }) => vms.run(vm.uuid, () => host.fold(vm.uuid))));
      inLane(
        "uploads",
        () =>
          serially(
            "upload",
            ({ vm }) => host.upload(vm.uuid, vm.backups.findLast(({ job }) => job === "nightly")?.name ?? ""),
          ),
      );
    },
    /** Verifications, drills and folds are never late. */
    report() {
      for (const duty of host.duties("backup", "upload", "snapshot", "cycle")) {
        const { kind, vm, due = Infinity, next } = duty;
        const code = kind === "snapshot"
          ? "snapshot_late"
          : kind === "cycle"
          ? "replica_late"
          : "backup_late";
        const lateMs = kind === "cycle" ? 2 * next(0) : kind === "upload" ? 24 * HOUR : 6 * HOUR;
        if (clock() - due < lateMs) health.clear(`late ${keyOf(duty)}`);
        else health.report(`late ${keyOf(duty)}`, { code, subject: `vm:${vm.uuid}`, reason: "late" });
      }
    },
    rebalance: (vm, migrate) => migrate(vm).catch(() => {}),
  };
}
