// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import type { Vmdef } from "../../lib/model/vm.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import type { LabDaemon } from "../../tests/lab/support/lab_daemon.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { EXECUTABLE } from "../executable.ts";
import type { Bench, BenchRow } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { isBuilt } from "./support/executable.ts";
import { inTurns, localJobs, type TimedJob, type TimedJobs } from "./support/turns.ts";

const ROUNDS = 41;
/** No slower, but for the noise of the median. */
const MOST = 1.1;
const CPU_MOST = 1.05;
const THIN = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1_024 };

/** Takes VMs through their life by the API, in turns with the previous release on its own host. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("changes of definitions", "it needs root, and deno task build first");
    return [];
  }
  await using held = new AsyncDisposableStack();
  const sideOf = async (executable: string): Promise<Side> => {
    const lab = held.use(await TestLab.up({ hosts: 1 }));
    const daemon = held.use(await LabCluster.start(lab, { executable })).daemon(1);
    return withCpuTimes(changesOn(daemon), `/proc/${daemon.process.pid}`);
  };
  const before = await sideOf(await versionBefore());
  const now = await sideOf(EXECUTABLE);
  const comparedTo = PREVIOUS_RELEASE.version;
  const times = await inTurns(ROUNDS, now.jobs, comparedTo, before.jobs);
  const cpuTimes = Array.from(now.cpuMs, ([name, total]): BenchRow => {
    const value = total / ROUNDS;
    const comparedValue = (before.cpuMs.get(name) ?? NaN) / ROUNDS;
    return {
      name: `${name}, CPU time`,
      value,
      unit: "ms",
      comparedTo,
      comparedValue,
      ratio: value / comparedValue,
    };
  });
  return [...times.map((row) => judged(row, MOST)), ...cpuTimes.map((row) => judged(row, CPU_MOST))];
};
export default bench;

interface Side {
  readonly jobs: TimedJobs;
  /** The daemon's CPU time for each job, in all rounds together: the kernel counts it in steps of 10 ms. */
  readonly cpuMs: ReadonlyMap<string, number>;
}

function withCpuTimes(jobs: TimedJobs, processDirectory: string): Side {
  const totals = new Map<string, number>();
  const counting = (name: string, job: TimedJob): TimedJob => async (round) => {
    const began = cpuMs(processDirectory);
    const wallMs = await job(round);
    if (round > 0) totals.set(name, (totals.get(name) ?? 0) + cpuMs(processDirectory) - began);
    return wallMs;
  };
  const counted = Object.entries(jobs).map(([name, job]) => [name, counting(name, job)]);
  return { jobs: Object.fromEntries(counted), cpuMs: totals };
}

function judged(row: BenchRow, most: number): BenchRow {
  return { ...row, target: `≤ ${most} ×`, ok: (row.ratio ?? NaN) <= most };
}

function changesOn(daemon: LabDaemon): TimedJobs {
  let uuid = "";
  const defined = (round: number): Vmdef => ({
    ...SMALL_VMDEF,
    name: `vm${round}`,
    osdisk: disk(`/vms/ds/vm${round}.qcow2`, THIN),
  });
  const send = async (method: string, path: string, body: object): Promise<string> => {
    const headers = { "content-type": "application/json" };
    const response = await daemon.fetch(path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return text;
  };
  return localJobs({
    "create a VM": async (round) => uuid = JSON.parse(await send("POST", "/vms", { vmdef: defined(round) })),
    "update its memory": (round) =>
      send("PUT", `/vms/${uuid}`, { vmdef: { ...defined(round), memory: { total: 256, hp: false } } }),
    "start it": () => send("POST", `/vms/${uuid}/runstate/boot`, { cloud_init: [] }),
    "kill it": () => send("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 }),
    "delete it with its disk": () => send("DELETE", `/vms/${uuid}`, { deletestorage: true }),
  });
}
