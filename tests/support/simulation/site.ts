// SPDX-License-Identifier: GPL-2.0-or-later
/** The VMs and jobs of the simulated year, and what is stored of them. */
import type { StoredJob as BackupJob } from "../../../lib/features/backups/schema/jobs.ts";
import { DEFAULT_SETTINGS } from "../../../lib/features/replication/model/settings.ts";
import type { Replication } from "../../../lib/features/replication/schema/objects.ts";
import { JOB_DEFAULTS } from "../../../lib/features/snapshot_jobs/model/job.ts";
import type { StoredJob as SnapshotJob } from "../../../lib/features/snapshot_jobs/schema/job.ts";
import type { BackupRule } from "../../../lib/model/storage/backup.ts";
import type { SnapshotRecord } from "../../../lib/model/storage/snapshot_tree.ts";
import { SMALL_VMDEF } from "../vmdef_examples.ts";

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
/** Half an hour after midnight, on a Monday. */
export const START = Date.parse("2027-01-04T00:30Z");
export const HOSTS = 10;
const VMS = 1_000;
export const TARGET = "far";

export type DutyKind = "backup" | "upload" | "fold" | "verification" | "drill" | "snapshot" | "cycle";

/** Work that a VM is owed. The audit works out its times by itself, and never asks a scheduler. */
export interface Duty {
  readonly vm: Vm;
  readonly kind: DutyKind;
  /** Of a backup or a snapshot. */
  rule?: BackupJob | SnapshotJob | BackupRule;
  /** When it is due again after a run that began at this time. */
  readonly next: (after: number) => number;
  /** Undefined while nothing is owed. */
  due?: number | undefined;
  /** The scheduled backups of its VM that have begun while it was due. */
  overtaken: number;
  /** Whether an injected fault has ended an attempt since it was last done. */
  isExcused: boolean;
  /** When a user last interrupted an attempt. */
  interrupted?: number;
  watch?: Disposable | undefined;
}

/** Serves as both the stored and the described form. */
export type SimulatedBackup = ReturnType<typeof newBackup>;

export interface Vm {
  readonly uuid: string;
  /** How long a typical increment takes. */
  readonly sizeMs: number;
  host: number;
  /** When its present daemon took it over. */
  arrived: number;
  readonly duties: Duty[];
  backups: SimulatedBackup[];
  /** How many backups its pool has room for. */
  capacity: number;
  snapshots: readonly SnapshotRecord[];
  xml?: string | undefined;
  replication?: Replication;
  uploads: number;
  /** When all its backups were last verified. */
  verified?: number;
}

export function newBackup(vm: string, job: string | undefined, taken: number) {
  const facts = { taken, job, scheduled: true, disks: [] };
  return {
    ...facts,
    vm,
    pool: "/vms",
    name: `${taken} ${job}`,
    manifest: { ...facts, scheduled: job === undefined },
    vmdef: { ...SMALL_VMDEF, osdisk: { ...SMALL_VMDEF.osdisk, skip_backup: true } },
    flaw: "",
    verified: 0,
    uploaded: [] as string[],
    test: undefined as { time: number; passed: boolean } | undefined,
  };
}

export function jobNameOf({ rule }: Duty): string | undefined {
  return rule && "name" in rule ? rule.name : undefined;
}

export function dutyOf(vm: Vm, kind: DutyKind, job?: string): Duty | undefined {
  return vm.duties.find((duty) => duty.kind === kind && (kind !== "backup" || jobNameOf(duty) === job));
}

/** The runs of a calendar that repeats evenly. @param first any of them */
function evenly(periodMs: number, first: string): (after: number) => number {
  const offset = Date.parse(first);
  return (after) => offset + periodMs * (Math.floor((after - offset) / periodMs) + 1);
}

function backupJob(name: string, schedule: string, fields: Partial<BackupJob>): BackupJob {
  return {
    ...{ name, schedule, selector: {}, exclude: [], timezone: "UTC", pool: "/vms", keep: { last: 2 } },
    ...{ bandwidth: 0, parallel: 1, maxhosts: 0, target: "", enabled: true, requested: 0, since: START },
    ...fields,
  };
}

/**
 * Every VM has a weekly backup. On top of that, the first VMs of each host have most other kinds of work at
 * once, so that they collide all the time. The very first needs longer for a backup than its job's interval.
 */
export function newVms(random: () => number): readonly Vm[] {
  const weekly = backupJob("weekly", "sat 01:00", { parallel: 2, maxhosts: 6 });
  const nightly = backupJob("nightly", "02:00", { target: TARGET });
  const frequent = backupJob("frequent", "0 */4 * * *", { parallel: 2 });
  const snapshots: SnapshotJob = {
    ...JOB_DEFAULTS,
    ...{ name: "daily", id: "daily", schedule: "04:00", keep: { last: 2 } },
    ...{ selector: {}, only: [], since: START, requested: 0 },
  };
  return Array.from({ length: VMS }, (_, index) => {
    const uuid = `00000000-0000-4000-8000-${String(index).padStart(12, "0")}`;
    const rank = Math.floor(index / HOSTS);
    const isLarge = index === 0 || rank > 0 && index % 49 === 0;
    const sizeMs = index === 0 ? 5 * HOUR : isLarge ? 90 * MINUTE : 20 * SECOND * 12 ** random();
    const vm: Vm = {
      ...{ uuid, sizeMs, host: index % HOSTS, arrived: START, capacity: Infinity, uploads: 0 },
      ...{ duties: [], backups: [], snapshots: [] },
    };
    const owe = (kind: DutyKind, next: Duty["next"], rule?: Duty["rule"]): void => {
      vm.duties.push({ vm, kind, next, overtaken: 0, isExcused: false, ...rule && { rule } });
      if (kind !== "backup") return;
      const job = rule && "name" in rule ? rule.name : undefined;
      vm.backups.push({ ...newBackup(uuid, job, START), uploaded: [TARGET] });
    };
    owe("backup", evenly(7 * DAY, "2027-01-02T01:00Z"), weekly);
    owe("fold", () => Infinity);
    if (rank < 2 || index === 49) {
      owe("backup", evenly(DAY, "2027-01-01T02:00Z"), nightly);
      owe("upload", () => Infinity);
    }
    if (index % HOSTS === 0 && rank < 3) owe("backup", evenly(4 * HOUR, "2027-01-01T00:00Z"), frequent);
    if (rank === 3) owe("backup", (after) => after + 2 * DAY, { everyMs: 2 * DAY, keep: 4, pool: "/vms" });
    if (rank < 5 || isLarge) owe("verification", (after) => after + 10 * DAY);
    if (rank < 5) owe("drill", (after) => after + 30 * DAY);
    if (rank === 0 || index === 49) {
      owe("snapshot", evenly(DAY, "2027-01-01T04:00Z"), snapshots);
      const job = { id: snapshots.id, name: snapshots.name };
      const first = { id: "00000000", name: "first", description: "", taken: START, layers: {}, job };
      vm.snapshots = [{ ...first, consistency: "crash" }];
      const everyMs = index === 0 ? HOUR : 4 * HOUR;
      owe("cycle", (after) => after + everyMs);
      const settings = { ...DEFAULT_SETTINGS, every: everyMs / SECOND, verify: 0 };
      vm.replication = {
        vm: uuid,
        name: uuid,
        remote: uuid,
        role: "source",
        generation: 1,
        settings,
        isArmed: true,
      };
    }
    return vm;
  });
}
