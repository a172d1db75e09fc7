// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Whether the time to decide on retention grows with the number of VMs, and no faster: in a pool, at an
 * off-site target and in a vault. It leaves out the reading of manifests.
 */
import { cpuUsage } from "node:process";
import { droppedBackups } from "../../lib/features/backups/model/vault_retention.ts";
import { expiredSnapshots } from "../../lib/features/backups/server/restic/snapshots.ts";
import { nameAt } from "../../lib/model/storage/backup_order.ts";
import { unretainedBackups } from "../../lib/model/storage/backup_retention.ts";
import { judgeBackup } from "../../lib/model/storage/backup_verdict.ts";
import { SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const BACKUPS = 30;
const DAY_MS = 86_400_000;
const START = Date.parse("2026-01-01T02:30Z");
const RULE = { keep: { daily: 14, weekly: 4 }, timezone: "Europe/Berlin" };
const FEW = 1_000;
const MANY = 10_000;

const bench: Bench = () => {
  cpuMsFor(FEW); // the compiler warms up
  const before = [cpuMsFor(FEW), cpuMsFor(FEW)];
  const many = cpuMsFor(MANY);
  const few = percentile([...before, cpuMsFor(FEW)], 0.5);
  return Promise.resolve([
    atMostTimes(
      11,
      `retention for ${MANY} VMs with ${BACKUPS} backups each`,
      "CPU ms",
      many,
      `${FEW} VMs`,
      few,
    ),
  ]);
};

function cpuMsFor(count: number): number {
  const disks = [{ path: SMALL_VMDEF.osdisk.path, bytes: 1, physical: 1, parent: "", why: "" }];
  const times = Array.from({ length: BACKUPS }, (_, day) => START + day * DAY_MS);
  const backups = times.map((taken) => ({
    name: nameAt(taken),
    taken,
    scheduled: true,
    vmdef: SMALL_VMDEF,
    disks,
  }));
  const marks = { tracks: [{ lineage: "0" }], isAccepted: false, isPinned: false, isProtected: false };
  const labels = { vmname: "", job: "", size: 0, cluster: "", host: "", follows: "", paths: [] };
  const snapshots = Array.from({ length: count }, () => crypto.randomUUID())
    .flatMap((vm) => backups.map(({ name, taken }) => ({ vm, name, taken, snapshot: vm + name, ...labels })));
  const began = cpuUsage();
  let dropped = expiredSnapshots(snapshots, RULE.keep, RULE.timezone).length;
  for (let vm = 0; vm < count; vm++) {
    dropped += unretainedBackups(backups, RULE).length;
    const held = backups.map((one) => ({
      name: one.name,
      taken: one.taken,
      counted: one.taken,
      verdict: judgeBackup(one),
      ...marks,
    }));
    dropped += droppedBackups(held, RULE).length;
  }
  const { user, system } = cpuUsage(began);
  if (dropped !== 3 * count * unretainedBackups(backups, RULE).length) throw new Error("the three disagree");
  return (user + system) / 1_000;
}

export default bench;
