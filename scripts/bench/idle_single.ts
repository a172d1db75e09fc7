// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { delay } from "../../lib/std/delay.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { EXECUTABLE } from "../executable.ts";
import { atMost, atMostTimes, type Bench } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { editNoticedS } from "./support/virsh_edit.ts";
import { isBuilt } from "./support/executable.ts";

const VMS = 10;
const THIN = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1 };
/** New VMs are indexed, and the heap is compacted. */
const SETTLING_MS = 200_000;
const MINUTES = 4;
/** No more, but for the noise of a small difference between two measurements. */
const MOST = 1.25;

interface Use {
  readonly cpuMs: number;
  readonly wakeUps: number;
}

/**
 * What an idle single host with stopped VMs uses a minute, beside the previous release and libvirtd alone.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("an idle single host", "it needs root, and deno task build first");
    return [];
  }
  await using held = new AsyncDisposableStack();
  const old = await singleHost(await versionBefore(), held);
  const current = await singleHost(EXECUTABLE, held);
  const bare = await singleHost(EXECUTABLE, held);
  await bare.killDaemon(1);
  await delay(SETTLING_MS);
  const [before, now, floor] = await Promise.all([useOf(old), useOf(current), useOf(bare, false)]);
  const above = (kind: keyof Use, name: string, unit: string) =>
    atMostTimes(
      MOST,
      `${name} above libvirtd alone`,
      unit,
      now[kind] - floor[kind],
      PREVIOUS_RELEASE.version,
      before[kind] - floor[kind],
    );
  return [
    above("cpuMs", "CPU time", "ms a minute"),
    above("wakeUps", "wake-ups", "a minute"),
    { name: "CPU time of libvirtd alone", value: floor.cpuMs, unit: "ms a minute" },
    { name: "wake-ups of libvirtd alone", value: floor.wakeUps, unit: "a minute" },
    atMost("an edit by virsh without an event is in the registry", await editNoticedS(current), "s", 20),
  ];
};
export default bench;

async function singleHost(executable: string, held: AsyncDisposableStack): Promise<LabCluster> {
  const lab = held.use(await TestLab.up({ hosts: 1 }));
  const cluster = held.use(await LabCluster.start(lab, { executable, args: ["--serf-rpc", "none"] }));
  for (let n = 0; n < VMS; n++) {
    const vmdef = { ...SMALL_VMDEF, name: `vm${n}`, osdisk: disk(`/vms/ds/vm${n}.qcow2`, THIN) };
    await cluster.daemon(1).json("POST", "/vms", { vmdef, host: cluster.uuid(1) });
  }
  return cluster;
}

async function useOf(cluster: LabCluster, hasDaemon: boolean = true): Promise<Use> {
  const host = cluster.host(1);
  const libvirtd = await host.path(`/proc/${(await host.exec(["pgrep", "-ox", "libvirtd"])).trim()}`);
  const processes = hasDaemon ? [libvirtd, `/proc/${cluster.daemon(1).process.pid}`] : [libvirtd];
  const totalMs = (): number => processes.reduce((sum, directory) => sum + cpuMs(directory), 0);
  // The counters of a thread end with it, so they are read every second.
  const switches = new Map<string, number>();
  const totalSwitches = (): number => {
    for (const directory of processes) readSwitches(directory, switches);
    return switches.values().reduce((sum, count) => sum + count, 0);
  };
  const first = { cpuMs: totalMs(), wakeUps: totalSwitches() };
  for (const end = performance.now() + MINUTES * 60_000; performance.now() < end; totalSwitches()) {
    await delay(1_000);
  }
  return { cpuMs: (totalMs() - first.cpuMs) / MINUTES, wakeUps: (totalSwitches() - first.wakeUps) / MINUTES };
}

/** Notes how often each thread of a process has gone to sleep. */
function readSwitches(process: string, byThread: Map<string, number>): void {
  for (const { name } of Deno.readDirSync(`${process}/task`)) {
    const thread = `${process}/task/${name}`;
    try {
      const [, count] =
        /^voluntary_ctxt_switches:\s+(\d+)/m.exec(Deno.readTextFileSync(`${thread}/status`)) ?? [];
      if (count) byThread.set(thread, Number(count));
    } catch {
      // The thread has just ended.
    }
  }
}
