// SPDX-License-Identifier: GPL-2.0-or-later
import { ALERT_MS, LONGEST_PERIOD_MS } from "../../lib/daemon/paced_scan.ts";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { forEachConcurrently } from "../../lib/std/concurrently.ts";
import { delay } from "../../lib/std/delay.ts";
import { RECORD_DISKS_MS } from "../../lib/vm/ownership/unrecorded_disks.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { TempDir } from "../../tests/support/temp_dir.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { RUNTIME_FLAGS } from "../build/runtime_flags.ts";
import { atMost, atMostTimes, type Bench } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { editNoticedS } from "./support/virsh_edit.ts";

const FEW = 10;
const MANY = 500;
const THIN = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1 };
const UNIT = "% of a core";

/** The CPU use of two idle hosts, with few and with many stopped VMs, during the same five minutes. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("idle CPU", "a lab needs root");
    return [];
  }
  await using held = new AsyncDisposableStack();
  const small = await hostWith(FEW, held);
  const large = await hostWith(MANY, held);
  const floors = [await bareProcess(FEW, held), await bareProcess(MANY, held)];
  // A new VM is indexed, and its disk records are checked once. That belongs to its creation, not to rest.
  const daemon = `/proc/${large.daemon(1).process.pid}`;
  const createdMs = cpuMs(daemon);
  await delay(Math.max(ALERT_MS, RECORD_DISKS_MS) + 20_000);
  const settlingMs = cpuMs(daemon) - createdMs;
  const [few, many, fewFloor = NaN, manyFloor = NaN] = await Promise.all([
    idleShares(small),
    idleShares(large),
    ...floors.map(share),
  ]);
  const name = `idle with ${MANY} stopped VMs`;
  const total = many.virtxd + many.libvirtd;
  return [
    atMost(`${name}, virtxd and libvirtd`, total, UNIT, 0.3),
    atMostTimes(1.5, `${name}, growth`, UNIT, total, `${FEW} VMs`, few.virtxd + few.libvirtd),
    ...(["virtxd", "libvirtd", "serf"] as const).map((program) => ({
      name: `${name}, ${program}`,
      value: many[program],
      unit: UNIT,
      comparedTo: `${FEW} VMs`,
      comparedValue: few[program],
    })),
    {
      name: `${name}, a bare process`,
      value: manyFloor,
      unit: UNIT,
      comparedTo: `${FEW} VMs`,
      comparedValue: fewFloor,
    },
    { name: `the five minutes after creating ${MANY} VMs, virtxd`, value: settlingMs, unit: "ms of CPU" },
    atMost(`${name}, an edit by virsh is in the registry`, await editNoticedS(large), "s", 20),
  ];
};
export default bench;

async function hostWith(vms: number, held: AsyncDisposableStack): Promise<LabCluster> {
  const cluster = held.use(await LabCluster.start(held.use(await TestLab.up({ hosts: 1 }))));
  await forEachConcurrently(8, Array.from({ length: vms }, (_, n) => `vm${n}`), async (name) => {
    const vmdef = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, THIN) };
    await cluster.daemon(1).json("POST", "/vms", { vmdef, host: cluster.uuid(1) });
  });
  return cluster;
}

/** Starts support/idle_floor.ts, and returns its directory in /proc. */
async function bareProcess(disks: number, held: AsyncDisposableStack): Promise<string> {
  const directory = held.use(await TempDir.create());
  const script = import.meta.resolve("./support/idle_floor.ts");
  const flags = RUNTIME_FLAGS.filter((flag) => flag.startsWith("--v8-flags"));
  const args = ["run", "--allow-all", ...flags, script, directory.path, String(disks)];
  return `/proc/${held.use(new Deno.Command(Deno.execPath(), { args }).spawn()).pid}`;
}

/** @param directory of a process, in /proc */
async function share(directory: string): Promise<number> {
  const before = cpuMs(directory);
  await delay(LONGEST_PERIOD_MS);
  return 100 * (cpuMs(directory) - before) / LONGEST_PERIOD_MS;
}

async function idleShares(cluster: LabCluster): Promise<Record<"virtxd" | "libvirtd" | "serf", number>> {
  const host = cluster.host(1);
  const shareOf = async (program: string): Promise<number> =>
    await share(await host.path(`/proc/${(await host.exec(["pgrep", "-ox", program])).trim()}`));
  const [virtxd, libvirtd, serf] = await Promise.all([
    share(`/proc/${cluster.daemon(1).process.pid}`),
    shareOf("libvirtd"),
    shareOf("serf"),
  ]);
  return { virtxd, libvirtd, serf };
}
