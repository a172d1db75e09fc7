// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings of a soak. */

export interface SoakVm {
  readonly name: string;
  readonly host: number;
  /** What starts it after a power cut. */
  readonly restart?: "ha" | "autostart";
}

export interface Form {
  /** Faults that need more time extend it. */
  readonly minutes: number;
  /** The time at the start that has no fault. */
  readonly quietMinutes: number;
  /** Those with the clock guest. Faults aim at `web`, and `big` gets the long backups. */
  readonly vms: readonly SoakVm[];
  /** More data on each disk. A vault rightly objects if most of a disk is overwritten during a cut link. */
  readonly fillerMiB: number;
  /** The least time that the throttled backup takes. */
  readonly longBackupSeconds: number;
  readonly replicationSeconds: number;
  readonly replicaAgeMaxSeconds: number;
  /** The period of the snapshot job. The off-site job has twice that. */
  readonly snapshotMinutes: number;
  /** Selects faults by their names. */
  readonly faults: RegExp;
  readonly pollSeconds: number;
}

export function fullForm(minutes: number, faults: RegExp): Form {
  return {
    minutes,
    quietMinutes: minutes / 5,
    vms: [
      { name: "web", host: 1, restart: "ha" },
      { name: "db", host: 1, restart: "ha" },
      { name: "app", host: 3, restart: "ha" },
      { name: "mail", host: 3, restart: "autostart" },
      { name: "big", host: 3, restart: "ha" },
    ],
    fillerMiB: 20,
    // In a run of full length, that is longer than a replica may stand still without being reported.
    longBackupSeconds: Math.min(360, Math.max(120, 8 * minutes)),
    replicationSeconds: 30,
    replicaAgeMaxSeconds: 90,
    snapshotMinutes: 2,
    faults,
    pollSeconds: 10,
  };
}
