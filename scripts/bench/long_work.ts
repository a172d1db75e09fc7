// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { atMostTimes, type Bench } from "./row.ts";

/** A short job beside as many long copies as a host runs at a time. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("long work", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const create = "virtx vm create --cpu-model maximum --memory 64MiB -q --name";
  const meanCreateMs = async (name: string): Promise<number> =>
    Number(
      await desk.must(
        `a=$(date +%s%N); for n in 1 2 3; do ${create} ${name}$n --disk size=1GiB > /dev/null || exit; done; ` +
          "echo $(($(date +%s%N) - a))",
      ),
    ) / 3e6;
  for (const vm of ["a", "b"]) {
    await desk.must(
      `head -c 512M /dev/urandom > /vms/ds/${vm}.raw && ${create} ${vm} --disk /vms/ds/${vm}.raw && sync`,
    );
  }
  const alone = await meanCreateMs("alone");
  for (const vm of ["a", "b"]) await desk.must(`virtx vm export-ova ${vm} /vms/ds/${vm}.ova --no-wait`);
  const copies = "pgrep -c --ns $$ qemu-img";
  await desk.shows(copies, /^2$/m);
  const beside = await meanCreateMs("beside");
  if (Number((await desk.sh(copies)).stdout) !== 2) throw new Error("an export ended before the creates");
  return [atMostTimes(2, "create a VM beside two exports", "ms", beside, "alone", alone)];
};
export default bench;
