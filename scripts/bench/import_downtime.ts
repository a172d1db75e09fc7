// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { esxiVmx, toEsxiDisk } from "../../tests/support/imports/originals.ts";
import { atMost, atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = 2_048;
const ROUNDS = 5;
const MOST_ADDED_MS = 5_000;

/**
 * What a live import adds to the shutdown and the start of a reboot: the time from the command to a running
 * VM, less that of a plain start. The sides take turns.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("downtime of imports", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const timed = async (line: string): Promise<number> =>
    Number(await desk.must(`a=$(date +%s%N); ${line} > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  for (const [vm, mib] of Object.entries({ small: Math.round(DATA_MIB / 10), large: DATA_MIB })) {
    await desk.must(`set -e; mkdir -p /vms/nas/${vm}; cd /vms/nas/${vm}; yes | head -c ${mib}M > data
      ${toEsxiDisk("data", "disk.vmdk")}; rm data; echo '${esxiVmx(vm, ["disk.vmdk"])}' > vm.vmx; sync *`);
  }
  const flags = "--cpu-model maximum --net bridge=br0";
  await desk.must("mkdir /vms/ds/esxi && mount -o bind,ro /vms/nas /vms/ds/esxi");
  await desk.must(`virtx vm import-ova /vms/ds/esxi/small --name plain ${flags}`);
  const times: Record<"start" | "small" | "large", number[]> = { start: [], small: [], large: [] };
  for (let round = 0; round < ROUNDS; round++) {
    times.start.push(await timed("virtx vm start plain"));
    await desk.must("virtx vm kill plain --yes");
    for (const vm of ["small", "large"] as const) {
      times[vm].push(await timed(`virtx vm import-ova /vms/ds/esxi/${vm} --live ${flags}`));
      await desk.must(`virtx vm kill ${vm} --yes && virtx vm delete ${vm} --storage --now --yes`);
    }
  }
  const median = (side: keyof typeof times): number => percentile(times[side], 0.5);
  const name = `live import of ${DATA_MIB} MiB`;
  return [
    atMost(`${name}, downtime beyond a reboot`, median("large") - median("start"), "ms", MOST_ADDED_MS),
    atMostTimes(1.2, `${name}, until it runs`, "ms", median("large"), "a tenth of the data", median("small")),
  ];
};
export default bench;
