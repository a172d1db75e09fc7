// SPDX-License-Identifier: GPL-2.0-or-later
/** How long a job's small VMs wait while another job works on a large VM that both cover. */
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { until } from "../lab/until.ts";
import { atMost, type Bench } from "./row.ts";

/** At 1 MiB/s, its backup takes four minutes. */
const LARGE_MIB = 240;
const TARGET_S = 5;
const SMALL = ["a", "c"];

interface Operation {
  readonly op: string;
  readonly vm: string;
  readonly state: string;
  readonly started: string;
}

const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("backup jobs", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  // The large VM is between the small ones, by name and by age.
  for (const [name, mib] of [["a", 1], ["big", LARGE_MIB], ["c", 1]] as const) {
    await desk.must(`head -c ${mib}M /dev/urandom > /vms/ds/${name}.raw &&
      virtx vm create -q --name ${name} --cpu-model maximum --memory 64MiB --disk /vms/ds/${name}.raw`);
  }
  await desk.must(`virtx backup job set weekly --vm big --pool /vms --schedule '0 0 1 1 *' --bandwidth 1MiB &&
    virtx backup job set hourly --all --pool /vms --schedule '0 0 1 1 *' && virtx backup job run weekly`);
  await desk.shows("virtx operation list", /running/);

  const asked = Date.now();
  await desk.sh("timeout 300 virtx backup job run hourly --wait > /dev/null 2>&1 &");
  const backups = async (): Promise<readonly Operation[]> => {
    const all: Operation[] = JSON.parse(await desk.must("virtx operation list -o json"));
    return all.filter(({ op }) => op === "VmBackup");
  };
  const small = await until("the small VMs' backups", async () => {
    const done = (await backups()).filter(({ vm, state }) => SMALL.includes(vm) && state === "completed");
    return done.length === SMALL.length ? done : undefined;
  }, 300_000);
  // The times are in whole seconds, so this rounds up.
  const waitedS = (Math.max(...small.map(({ started }) => Date.parse(started))) + 1_000 - asked) / 1_000;
  const isBeside = (await backups()).some(({ vm, state }) => vm === "big" && state === "running");
  if (!isBeside && waitedS <= TARGET_S) throw new Error("the large backup has ended too soon");
  return [atMost("a small VM's backup begins, beside another job on a large VM", waitedS, "s", TARGET_S)];
};
export default bench;
