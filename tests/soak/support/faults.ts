// SPDX-License-Identifier: GPL-2.0-or-later
/** The faults of the soak, and what the sites must say about each. */
import type { BackupJobVm, TrackedOperation } from "../../../lib/model/api.gen.ts";
import { partition } from "../../../scripts/lab/faults/packets.ts";
import { startLibvirtd } from "../../../scripts/lab/services.ts";
import { comesTrue, type Expected } from "./announcements.ts";
import type { Excuses, Journal } from "./journal.ts";
import { POOL, type Scene } from "./scene.ts";

const MINUTE_MS = 60_000;
/** After a daemon's start, the problems of its host are not resolved for this long. */
const RESTART_DELAY_MS = 150_000;
/** A replica is reported as late when it is this old. */
const REPLICA_LATE_MS = 5 * MINUTE_MS;
/** 10 s to disown a backup, and the rest for the restart itself on a busy machine. */
const FROZEN_RESTART_MS = 30_000;

/** What the failure of a host or of its libvirt can do to the work that it has. */
const FAILED_WORK = ["backup_failed", "backup_upload_failed", "snapshot_failed", "vault_pull_failed"];

export interface FaultContext {
  readonly scene: Scene;
  readonly journal: Journal;
  /** Waits until these have been announced. */
  announced(...causes: Expected[]): Promise<void>;
  /** Waits until their ends have been announced. */
  resolved(...causes: Expected[]): Promise<void>;
}

export interface Fault extends Excuses {
  readonly name: string;
  /** About how long it takes, with the recovery. It only serves to spread the faults evenly. */
  readonly minutes: number;
  /** Causes the fault, and ends it. */
  inject(context: FaultContext): Promise<void>;
}

/** What an administrator does in the ordinary course of things. Nothing may fail, and nothing is sent. */
const ROUTINE: Excuses = { isOutage: false, codes: [] };

export const FAULTS: readonly Fault[] = [
  {
    name: "a guest's restart during its backup",
    minutes: 1,
    ...ROUTINE,
    async inject({ scene, journal }) {
      await startLongBackup(scene);
      const restarted = Date.now();
      await scene.run("a", "virtx vm restart big --force");
      if (await comesTrue(() => isLongBackupRunning(scene, restarted), 90_000)) return;
      journal.violation("the backup of big has not begun again after the restart that interrupted it");
    },
  },
  {
    name: "a failed drill, and then a full pool",
    minutes: 5,
    isOutage: true,
    codes: ["pool_full", ...FAILED_WORK],
    async inject({ scene, announced, resolved }) {
      // Two causes with the same code and subject: the first must not hide the second.
      const drill: Expected = { site: "a", code: "backup_failed", text: /web.*drill/ };
      const backup: Expected = { site: "a", code: "backup_failed", text: /web.*backup of job "minutely"/ };
      const pool: Expected = { site: "a", code: "pool_full", text: new RegExp(POOL) };
      await scene.run("a", "virtx vm update web --backup-test 1h");
      await announced(drill);
      {
        await using _filled = await fillPool(scene);
        await scene.run("a", "virtx backup job run minutely");
        await announced(pool, backup);
      }
      await resolved(pool, backup);
      await scene.run("a", "virtx vm update web --backup-test none");
      await resolved(drill);
    },
  },
  {
    name: "a pool that takes no writes",
    minutes: 4,
    isOutage: true,
    codes: ["pool_unavailable", "disk_work_stuck", "backup_late", ...FAILED_WORK],
    async inject({ scene, journal, announced, resolved }) {
      const pool: Expected = { site: "a", code: "pool_unavailable", text: new RegExp(POOL) };
      await startLongBackup(scene);
      {
        await using _frozen = await freezePool(scene);
        const began = Date.now();
        await scene.run("a", "virtx vm restart big --force");
        const tookMs = Date.now() - began;
        if (tookMs > FROZEN_RESTART_MS) journal.violation(`the restart of big has taken ${tookMs} ms`);
        await announced(pool);
      }
      await resolved(pool);
    },
  },
  {
    name: "a killed daemon",
    minutes: 1,
    isOutage: true,
    codes: ["host_unreachable", ...FAILED_WORK],
    async inject({ scene }) {
      await moveTo(scene, 3, "big");
      await startLongBackup(scene);
      await using _killed = await scene.sites.withoutDaemon(3);
    },
  },
  {
    name: "a stopped libvirtd",
    minutes: 2,
    isOutage: true,
    codes: ["libvirt_unavailable", "ha_unprotected", "ha_no_capacity", ...FAILED_WORK],
    async inject({ scene, announced, resolved }) {
      const libvirt: Expected = { site: "a", code: "libvirt_unavailable", text: /virt1/ };
      await scene.host(1).stopDaemon("libvirtd");
      await announced(libvirt);
      await startLibvirtd(scene.host(1));
      await resolved(libvirt);
    },
  },
  {
    name: "a stopped restic server",
    minutes: 4,
    isOutage: true,
    codes: ["backup_upload_failed"],
    async inject({ scene, announced, resolved }) {
      const endDelayMs = 2 * scene.form.snapshotMinutes * MINUTE_MS;
      const upload: Expected = { site: "a", code: "backup_upload_failed", text: /web/, endDelayMs };
      await scene.restic.stop();
      await scene.run("a", "virtx backup job run offsite");
      await announced(upload);
      await scene.restic.listen();
      await resolved(upload);
    },
  },
  {
    name: "a cut link between the sites",
    minutes: 7,
    isOutage: true,
    codes: ["vault_pull_failed", "replica_late", "remote_silent", "vault_silent"],
    async inject({ scene, announced, resolved }) {
      const late = { code: "replica_late", text: /web/, detectionDelayMs: REPLICA_LATE_MS };
      const causes: Expected[] = [
        { site: "b", code: "vault_pull_failed", text: /./, detectionDelayMs: 2 * MINUTE_MS },
        { site: "a", ...late },
        { site: "b", ...late },
      ];
      {
        await using _cut = await partition(scene.sourceHosts.map((n) => scene.host(n)), [scene.host(2)]);
        await announced(...causes);
      }
      await resolved(...causes);
    },
  },
  {
    name: "a power cut",
    minutes: 7,
    isOutage: true,
    codes: [
      "host_unreachable",
      "ha_restart",
      "ha_no_capacity",
      "ha_unprotected",
      "replica_late",
      ...FAILED_WORK,
    ],
    async inject({ scene, announced, resolved }) {
      const host: Expected = {
        site: "a",
        code: "host_unreachable",
        text: /virt3/,
        endDelayMs: RESTART_DELAY_MS,
      };
      await moveTo(scene, 3, "app", "mail");
      {
        await using _cut = await scene.cutPower(3);
        await announced(host, { site: "a", code: "ha_restart", text: /app/, isEvent: true });
      }
      await resolved(host);
    },
  },
  {
    name: "a migration",
    minutes: 1,
    ...ROUTINE,
    async inject({ scene }) {
      await scene.run("a", "virtx backup job run minutely; virtx vm migrate web");
    },
  },
  {
    name: "a drain",
    minutes: 2,
    ...ROUTINE,
    async inject({ scene }) {
      await scene.run("a", "virtx backup job run minutely; virtx host drain virt3 --yes");
      await scene.run("a", "virtx host resume virt3");
    },
  },
];

/** Whether the long job is at a backup that has begun after a time. */
async function isLongBackupRunning(scene: Scene, after: number): Promise<boolean> {
  const [run] = await scene.list<BackupJobVm>("a", "/backup-jobs/long/run");
  const running = await scene.list<TrackedOperation>(
    "a",
    `/operations?state=running&vm=${scene.uuid("big")}`,
  );
  return run?.state === "running" &&
    running.some(({ op, started }) => op === "VmBackup" && started > after && Date.now() > started + 5_000);
}

/** Returns when a long backup is in its first half. */
async function startLongBackup(scene: Scene): Promise<void> {
  const durationMs = 1_000 * scene.form.longBackupSeconds;
  const hasBegun = (): Promise<boolean> => isLongBackupRunning(scene, Date.now() - durationMs / 2);
  if (await hasBegun()) return;
  await scene.run("a", "virtx backup job run long");
  if (!await comesTrue(hasBegun, durationMs + MINUTE_MS)) throw new Error("the long backup has not begun");
}

/** Keeps the pool full, also when retention frees space. */
async function fillPool(scene: Scene): Promise<AsyncDisposable> {
  const host = scene.host(1);
  const script = `while :; do
    fallocate -o $(stat -c %s filler) -l $(df -B1 --output=avail . | tail -n 1) filler
    sleep 1
  done`;
  await host.startDaemon("filler", ["/bin/sh", "-c", `cd /mnt/pool && touch filler && ${script}`]);
  return {
    async [Symbol.asyncDispose]() {
      await host.stopDaemon("filler");
      await host.exec(["rm", `${POOL}/filler`]);
    },
  };
}

/** The hosts share the kernel, so their mounts of the pool's image are one file system. */
async function freezePool(scene: Scene): Promise<AsyncDisposable> {
  const host = scene.host(1);
  // Without the mount, fsfreeze would freeze the machine's own file system.
  await host.exec(["/bin/sh", "-c", "mountpoint -q /mnt/pool && fsfreeze --freeze /mnt/pool"]);
  return { [Symbol.asyncDispose]: async () => void await host.exec(["fsfreeze", "--unfreeze", "/mnt/pool"]) };
}

/** Brings VMs back to a host, if rebalancing has moved them. */
async function moveTo(scene: Scene, n: number, ...names: string[]): Promise<void> {
  for (const name of names) {
    const { host } = await scene.sites.hosts.vm(1, scene.uuid(name)) ?? {};
    if (host !== scene.sites.hosts.uuid(n)) await scene.run("a", `virtx vm migrate ${name} --host virt${n}`);
  }
}
