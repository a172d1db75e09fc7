// SPDX-License-Identifier: GPL-2.0-or-later
/** The product's schedulers and reports of late work, on a simulated host. */
import { CheckSchedule } from "../../../lib/features/backups/server/check_schedule.ts";
import { BackupGaps } from "../../../lib/features/backups/server/gaps.ts";
import { BackupSchedule } from "../../../lib/features/backups/server/schedule.ts";
import { Senders } from "../../../lib/features/replication/server/source/senders.ts";
import { faultsOf, sourceStatus } from "../../../lib/features/replication/server/status.ts";
import type { Replication } from "../../../lib/features/replication/schema/objects.ts";
import { SnapshotSchedule } from "../../../lib/features/snapshot_jobs/server/schedule.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { GapReports } from "../../../lib/scheduler/jobs/gap_reports.ts";
import { rebalanceOnce } from "../../../lib/scheduler/timed_rebalancing.ts";
import { inBackground } from "../../../lib/std/background.ts";
import type { OperationControl } from "../../../lib/vm/operations/operation_handle.ts";
import type { WorkRequest } from "../../../lib/vm/queue/entry.ts";
import type { Schedulers } from "./audit.ts";
import type { Host } from "./host.ts";
import { type DutyKind, type SimulatedBackup, TARGET, type Vm } from "./site.ts";

/** The simulation has only those members of a dependency that the schedulers use. */
function standIn<T>(members: object): T {
  return members as T;
}

export function realSchedulers(host: Host, wake: (kind: DutyKind) => void): Schedulers {
  const { queue, health, log, closing, world: { clock, vms } } = host;
  const shared = { queue, health, log, closing, clock };
  const control = standIn<OperationControl>({});
  /** The daemon's next pass comes within 15 s. The simulation only runs it if it may have work. */
  const trackAs =
    (kind: DutyKind) => (_op: string, _vm: string, work: (control: OperationControl) => Promise<unknown>) =>
      work(control).catch((error) => {
        wake(kind);
        throw error;
      });
  const store = {
    list: (vm: string) => Promise.resolve([...vms.get(vm)?.backups ?? []]),
    describe: (all: readonly SimulatedBackup[]) => Promise.resolve(all),
    probe: () => Promise.resolve({ answering: [] }),
  };
  const engine = {
    take: (vm: string, { job }: { job?: string }) => host.backUp(vm, job),
    isUnchangedSince: () => Promise.resolve(false),
    scrub: (vm: string, chosen: readonly SimulatedBackup[]) => host.verify(vm, chosen),
    folds: {
      expire: (vm: string, _pool: string, names: readonly string[]) =>
        Promise.resolve(host.expire(vm, names)),
      foldDue: (vm: string) => host.fold(vm),
    },
  };
  const offsite = {
    targets: { isInMaintenance: () => Promise.resolve(false), idOf: () => Promise.resolve(TARGET) },
    transferring: () => [],
    uploadIfFree: ({ vm, name }: { vm: string; name: string }) => host.upload(vm, name),
  };
  const backups = new BackupSchedule({
    ...shared,
    backups: standIn(engine),
    store: standIn(store),
    recheckMs: Infinity,
    slots: { take: (name) => Promise.resolve(host.takeSlot(name)) },
    offsite: () => Promise.resolve(standIn(offsite)),
  });
  const checks = new CheckSchedule({ ...shared, backups: standIn(engine), store: standIn(store) });
  const drills = { run: (vm: string, name: string) => host.drill(vm, name) };
  const gaps = new BackupGaps(
    standIn({ ...shared, inventory: { vm: () => ({ runstate: Runstate.running }) } }),
  );
  const snapshots = new SnapshotSchedule({
    ...shared,
    snapshots: {
      take: (vm, { name, job }) => host.takeSnapshot(vm, name, job),
      delete: (vm, name) => host.deleteSnapshot(vm, name),
    },
    definitionOf: (vm) => Promise.resolve(host.definitionOf(vm)),
    track: trackAs("snapshot"),
  });
  const site = {
    ...shared,
    monitor: { domain: (vm: string) => vms.get(vm)?.host === host.index ? {} : undefined },
    storage: { pools: { mounted: () => new Map() } },
    work: {
      closing,
      get isClosing() {
        return closing.aborted;
      },
      queued: (vm: string, _verb: string, request: WorkRequest, task: () => Promise<unknown>) =>
        queue.run(vm, request, task),
      awaited: <T>(work: Promise<T>) => work,
    },
    replications: {
      of: (vm: string) => Promise.resolve(vms.get(vm)?.replication),
      change(uuid: string, change: (now: Replication | undefined) => Replication) {
        const vm = vms.get(uuid) as Vm;
        return Promise.resolve(vm.replication = change(vm.replication));
      },
    },
  };
  const senders = new Senders(standIn(site), standIn({}), undefined, async (_site, _remotes, { vm }) => {
    const taken = await host.replicate(vm).catch((error) => {
      if (error.code !== "unreachable") wake("cycle");
      throw error;
    });
    return standIn({ taken, obstacle: "" });
  });
  const reports = new GapReports(health);

  let known: readonly Vm[] | undefined;
  let duties = Map.groupBy(host.duties(), ({ kind }) => kind);
  const dutiesOf = (kind: DutyKind) => {
    if (known !== host.vms) {
      duties = Map.groupBy((known = host.vms).flatMap((vm) => vm.duties), ({ kind }) => kind);
    }
    return duties.get(kind) ?? [];
  };
  const records = () => dutiesOf("cycle").map(({ vm }) => vm.replication as Replication);
  const rulesOf = (kind: DutyKind) =>
    new Map(dutiesOf(kind).map(({ vm, next }) => [vm.uuid, { everyMs: next(0) }]));
  const reportBackups = () => gaps.reportLate(backups.status, [...backups.lateFolds(), ...checks.late()]);

  return {
    pass(kind) {
      if (kind === "cycle") senders.runDue(records());
      else if (kind === "verification") inBackground(checks.verify(rulesOf(kind), trackAs(kind)));
      else if (kind === "drill") {
        inBackground(checks.test(rulesOf(kind), trackAs(kind), () => Promise.resolve(standIn(drills))));
      } else if (kind === "snapshot") {
        inBackground(
          snapshots.runDue(dutiesOf(kind).map(({ vm, rule }) => standIn({ vm: vm.uuid, job: rule }))),
        );
      } else {
        const plans = dutiesOf("backup").map(({ vm, rule }) => ({ vm: vm.uuid, rule }));
        inBackground(backups.runDue(standIn(plans), trackAs("backup")));
        // The report itself notes since when an upload is behind.
        if (kind === "upload") reportBackups();
      }
    },
    report() {
      reportBackups();
      reports.replace("snapshot_late", snapshots.late());
      const statuses = records().map((record) => sourceStatus(record, senders.stateOf(record), clock()));
      reports.replace("replica_late", faultsOf(standIn(site), statuses, []));
    },
    rebalance(vm, migrate) {
      const moves = [{ vm: vm.uuid, source: "here", target: "there", live: true }];
      const self = {
        uuid: "here",
        log,
        departures: () => new Map(),
        nameOf: (host: string) => host,
        migrate: () => migrate(vm).then(() => ({ ended: Promise.resolve() })),
      };
      const advisor = { rebalancing: () => Promise.resolve({ moves }) };
      return rebalanceOnce(standIn(advisor), standIn(self), { moves: 1, signal: closing });
    },
  };
}
