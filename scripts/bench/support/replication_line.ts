// SPDX-License-Identifier: GPL-2.0-or-later
/** First copies of system files: their size on a slow line, and their speed on a fast one. */
import { TwoSites } from "../../../tests/lab/support/two_sites.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../../tests/long/support/version_before.ts";
import { limitBandwidth } from "../../lab/faults/bandwidth.ts";
import { atMostTimes, type BenchRow } from "../row.ts";
import { percentile } from "./stall.ts";

const SLOW_MBIT = 20;
const SMALL_MIB = 48;
const LARGE_MIB = 10 * SMALL_MIB;
const ROUNDS = 5;
/** Medians of one version differ by about this much. */
const NOISE = 1.1;

interface Copy {
  readonly seconds: number;
  readonly cpuS: number;
  readonly lineMiB: number;
}

export async function lineRows(): Promise<BenchRow[]> {
  await using present = await TwoSites.up();
  await using baseline = await TwoSites.up(2, { executable: await versionBefore() });
  await Promise.all([present, baseline].map(createVms));
  const slow = await slowCopy(present);
  await firstCopy(baseline, "small"); // so both have loaded their code
  const ours: Copy[] = [];
  const theirs: Copy[] = [];
  const sides = [[present, ours], [baseline, theirs]] as const;
  for (let round = 0; round < ROUNDS; round++) {
    for (const [sites, copies] of round % 2 === 0 ? sides : sides.toReversed()) {
      copies.push(await firstCopy(sites, "large"));
    }
  }
  const compared = (name: string, figure: (copy: Copy) => number): BenchRow =>
    atMostTimes(
      NOISE,
      name,
      "s",
      percentile(ours.map(figure), 0.5),
      PREVIOUS_RELEASE.version,
      percentile(theirs.map(figure), 0.5),
    );
  return [
    atMostTimes(0.45, `system files on ${SLOW_MBIT} Mbit/s`, "MiB", slow.lineMiB, "their size", SMALL_MIB),
    compared(`${LARGE_MIB} MiB of them on a fast line`, ({ seconds }) => seconds),
    compared("CPU time of that", ({ cpuS }) => cpuS),
  ];
}

async function createVms(sites: TwoSites): Promise<void> {
  await sites.desk(1).must(
    `set -e; cd /vms/ds; tar -c --sort=name /usr/bin 2>/dev/null | head -c ${SMALL_MIB}M >small
    cat ${"small ".repeat(LARGE_MIB / SMALL_MIB)} >large
    for vm in small large; do
      qemu-img convert -f raw -O qcow2 $vm /vms/ds/$vm.qcow2 && rm $vm &&
        virtx vm create --name $vm --cpu-model maximum --memory 64MiB --disk /vms/ds/$vm.qcow2 || exit
    done`,
  );
}

async function slowCopy(sites: TwoSites): Promise<Copy> {
  await using _limit = await limitBandwidth(sites.desk(1).host, SLOW_MBIT);
  return await firstCopy(sites, "small");
}

async function firstCopy(sites: TwoSites, vm: string): Promise<Copy> {
  const source = sites.desk(1);
  const counters = async (): Promise<Copy> => ({
    lineMiB: Number(await source.must("cat /sys/class/net/eth0/statistics/tx_bytes")) / 2 ** 20,
    cpuS: await cpuSecondsOf([1, 2].map((n) => sites.hosts.daemon(n).process.pid ?? 0)),
    seconds: performance.now() / 1_000,
  });
  const { uuid } = JSON.parse(await source.must(`virtx vm get ${vm} -o json`));
  const before = await counters();
  await source.must(`virtx vm replicate ${vm} --to b --every 1d`);
  // The CLI polls, which would round the time up.
  await sites.hosts.daemon(1).json("POST", `/replicas/${uuid}/sync`);
  const { seconds, cpuS, lineMiB } = await counters();
  await source.must(`virtx replica delete ${vm} --yes`);
  return { seconds: seconds - before.seconds, cpuS: cpuS - before.cpuS, lineMiB: lineMiB - before.lineMiB };
}

/** With that of their children that have ended, such as qemu-nbd; see proc_pid_stat(5). */
export async function cpuSecondsOf(pids: readonly number[]): Promise<number> {
  const stats = await Promise.all(pids.map((pid) => Deno.readTextFile(`/proc/${pid}/stat`)));
  const ticks = stats.flatMap((stat) => stat.replace(/.*\) /, "").split(" ").slice(11, 15));
  return ticks.reduce((sum, count) => sum + Number(count), 0) / 100;
}
