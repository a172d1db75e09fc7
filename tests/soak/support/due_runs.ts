// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks that each activity runs when it is due. */
import { ownCgroup, stalledMs } from "../../../scripts/cpu_pressure.ts";
import type { Journal } from "./journal.ts";
import type { Observation } from "./observation.ts";
import { DRILL_MINUTES, LONG_BACKUP_MINUTES, type Scene, SNAPSHOTS_KEPT, VERIFY_MINUTES } from "./scene.ts";

const MINUTE_MS = 60_000;
/** However busy the machine is, this share of the time counts, as in a Deadline. */
const COUNTED_SHARE_MIN = 0.25;

/** One activity of one VM. Times are UTC milliseconds. */
export interface Activity {
  readonly title: string;
  /** The times of its runs that are listed. */
  readonly runs: (observation: Observation) => readonly number[];
  readonly dueAfter: (lastRun: number) => number;
  /** How long after that the run must be listed. */
  readonly graceMs: number;
  /** Whether it has a right to wait. */
  readonly mayWait?: (observation: Observation) => boolean;
}

/** Adds up how long each activity is overdue, leaving out outages and the time without a CPU. */
export class DueRuns {
  readonly #states: { readonly activity: Activity; lastRun: number; overdueMs: number }[];
  #checked: number;
  #stalledMs: number;

  /** @param began when the activities were switched on */
  constructor(
    activities: readonly Activity[],
    private readonly journal: Journal,
    began: number,
    private readonly stalled: () => number = () => stalledMs(ownCgroup()),
  ) {
    this.#states = activities.map((activity) => ({ activity, lastRun: began, overdueMs: 0 }));
    this.#checked = began;
    this.#stalledMs = stalled();
  }

  check(observation: Observation): void {
    const { journal } = this;
    const { time } = observation;
    const before = this.#checked;
    const stalledBefore = this.#stalledMs;
    this.#checked = time;
    this.#stalledMs = this.stalled();
    const share = Math.max(COUNTED_SHARE_MIN, 1 - (this.#stalledMs - stalledBefore) / (time - before || 1));
    for (const state of this.#states) {
      const { title, runs, dueAfter, graceMs, mayWait } = state.activity;
      const lastRun = Math.max(state.lastRun, ...runs(observation));
      if (lastRun > state.lastRun) Object.assign(state, { lastRun, overdueMs: 0 });
      const due = dueAfter(lastRun);
      if (time <= due || journal.hadOutage(before, time) || mayWait?.(observation)) continue;
      state.overdueMs += share * (time - Math.max(due, before));
      if (state.overdueMs > graceMs) {
        journal.violation(`${title} is late: it was due at ${journal.timeOf(due)}`);
      }
    }
  }
}

/** All that the scene has switched on. */
export function activitiesOf(scene: Scene): readonly Activity[] {
  const { form } = scene;
  const byCron = (minutes: number) => (lastRun: number): number =>
    (Math.floor(lastRun / (minutes * MINUTE_MS)) + 1) * minutes * MINUTE_MS;
  const every = (minutes: number) => (lastRun: number): number => lastRun + minutes * MINUTE_MS;
  const ofVm = <Item extends { readonly vm: string }>(name: string, items: readonly Item[]): Item[] =>
    items.filter(({ vm }) => vm === scene.uuid(name));
  const backupsOf = (name: string, job: string): Activity["runs"] => ({ backups }) =>
    ofVm(name, backups).filter((backup) => backup.job === job).map(({ taken }) => taken);
  const operationsOf = (name: string, kind: string): Activity["runs"] => ({ operations }) =>
    ofVm(name, operations).filter(({ op, state }) => op === kind && state === "completed")
      .map(({ ended }) => ended);
  const offsiteMinutes = 2 * form.snapshotMinutes;

  const ofEachVm = scene.names.flatMap((name): Activity[] => {
    const replicaOf = ({ replicas }: Observation) => replicas.filter(({ uuid }) => uuid === scene.uuid(name));
    // Other backups and snapshots wait for a long backup. Replication must not.
    const mayWait = ({ operations }: Observation): boolean =>
      name === "big" &&
      ofVm(name, operations).some(({ op, state }) => op === "VmBackup" && state === "running");
    return [
      {
        title: `the replica of ${name}`,
        runs: (observation) => replicaOf(observation).map(({ synced }) => synced),
        dueAfter: every(form.replicationSeconds / 60),
        graceMs: 1_000 * (form.replicaAgeMaxSeconds - form.replicationSeconds),
      },
      {
        title: `the verification of the replica of ${name}`,
        runs: (observation) => replicaOf(observation).map(({ verified = 0 }) => verified),
        dueAfter: every(VERIFY_MINUTES),
        graceMs: 5 * MINUTE_MS,
        mayWait,
      },
      {
        title: `the minutely backup of ${name}`,
        runs: backupsOf(name, "minutely"),
        dueAfter: byCron(1),
        graceMs: MINUTE_MS,
        mayWait,
      },
      {
        title: `the snapshot of ${name}`,
        runs: ({ snapshots }) => ofVm(name, snapshots).map(({ taken }) => taken),
        dueAfter: byCron(form.snapshotMinutes),
        graceMs: MINUTE_MS,
        mayWait,
      },
      {
        title: `the deletion of the old snapshots of ${name}`,
        runs: ({ snapshots, time }) => ofVm(name, snapshots).length <= SNAPSHOTS_KEPT ? [time] : [],
        dueAfter: every(0),
        graceMs: 2 * MINUTE_MS,
        mayWait,
      },
      {
        title: `the vault's pull of ${name}`,
        runs: ({ vaultBackups }) => ofVm(name, vaultBackups).map(({ pulled }) => pulled?.arrived ?? 0),
        dueAfter: every(1),
        graceMs: 3 * MINUTE_MS,
        mayWait,
      },
    ];
  });
  return [
    ...ofEachVm,
    {
      title: "the long backup of big",
      runs: backupsOf("big", "long"),
      dueAfter: byCron(LONG_BACKUP_MINUTES),
      // A fault may make it start over.
      graceMs: 2_000 * form.longBackupSeconds + 2 * MINUTE_MS,
    },
    {
      title: "the off-site job's backup of web",
      runs: backupsOf("web", "offsite"),
      dueAfter: byCron(offsiteMinutes),
      graceMs: MINUTE_MS,
    },
    {
      title: "the upload of web",
      runs: operationsOf("web", "BackupUpload"),
      dueAfter: byCron(offsiteMinutes),
      graceMs: 3 * MINUTE_MS,
    },
    {
      title: "the verification of the backups of web",
      runs: operationsOf("web", "BackupVerify"),
      dueAfter: every(VERIFY_MINUTES),
      graceMs: 3 * MINUTE_MS,
    },
    {
      title: "the drill of linux",
      runs: operationsOf("linux", "BackupTest"),
      dueAfter: every(DRILL_MINUTES),
      graceMs: 5 * MINUTE_MS,
    },
  ];
}
