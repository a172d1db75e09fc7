// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = 2_048;
const ROUNDS = 5;

/** From the command to a running guest, on disks with this machine's system files. The sides take turns. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("live restores", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const timed = async (line: string): Promise<number> =>
    Number(await desk.must(`a=$(date +%s%N); ${line} > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  for (const [vm, mib] of Object.entries({ small: Math.round(DATA_MIB / 10), large: DATA_MIB })) {
    const disk = `/vms/ds/${vm}.raw`;
    await desk.sh(
      `for pass in 1 2 3 4; do tar c /usr; done 2> /dev/null | head -c ${mib}M > ${disk}`,
      900_000,
    );
    await desk.must(`virtx vm create --cpu-model maximum --memory 64MiB --name ${vm} --disk path=${disk}`);
    await desk.must(`virtx vm backup ${vm}`);
  }
  const times: Record<"start" | "small" | "large", number[]> = { start: [], small: [], large: [] };
  for (let round = 0; round < ROUNDS; round++) {
    times.start.push(await timed("virtx vm start small"));
    await desk.must("virtx vm kill small --yes");
    for (const vm of ["small", "large"] as const) {
      times[vm].push(await timed(`virtx backup restore ${vm} --name copy --live`));
      await desk.must("virtx vm kill copy --yes && virtx vm delete copy --storage --now --yes");
    }
  }
  const median = (side: keyof typeof times): number => percentile(times[side], 0.5);
  return [
    atMostTimes(
      3,
      `live restore of ${DATA_MIB} MiB, until it runs`,
      "ms",
      median("large"),
      "vm start",
      median("start"),
    ),
    atMostTimes(1.2, "the same live restore", "ms", median("large"), "a tenth of the data", median("small")),
  ];
};
export default bench;
