// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { untilJoined } from "../../tests/lab/support/leased_lab.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { countCalls } from "../../tests/support/traced.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { snapshotPauseMs } from "./support/snapshot_pause.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB --disk size=1MiB --host virt1 -q --name";

/** What the HA VMs of another host cost an idle one, and what leases add to a guest's pause. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("idle with HA", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab);
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster), { pid } = cluster.daemon(2).process;
  const uuid = (await desk.must(`${CREATE} leased --lease yes --start`)).trim();
  const rows: BenchRow[] = [
    atMost("snapshot delete under leases, guest paused", await snapshotPauseMs(desk, uuid), "ms", 100),
  ];
  let vms = 0;
  for (const size of [25, 75]) {
    for (; vms < size; vms++) {
      await desk.must(`${CREATE} vm${vms} && virtx ha enable vm${vms} --accept-no-watchdog`);
    }
    await delay(40_000);
    const count = await countCalls(pid, () => delay(60_000)), name = `idle minute beside ${size} HA VMs`;
    rows.push(
      atMost(`${name}, HA records`, count("openat", "/vms/.virtxd/ha"), "opens", 300),
      { name: `${name}, all of /vms`, value: count("openat", "/vms/"), unit: "opens" },
    );
  }
  return [...rows, atMost("anonymous memory of that host", await residentMiB(pid, "RssAnon"), "MiB", 50)];
};
export default bench;
