// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a vault sends and stores, and its first pull against qemu-img over NBD with TLS, between two lab
 * hosts. The disk holds system files. VIRTX_BENCH_MIB sets the size of the disk.
 */
import { awaitedLater } from "../../lib/std/background.ts";
import { TwoSites } from "../../tests/lab/support/two_sites.ts";
import { pairVault } from "../../tests/lab/support/vault_sites.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { seededRandom } from "../../tests/support/virtual_time.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { scatteredBlocks } from "./support/backup_lab.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = Number(Deno.env.get("VIRTX_BENCH_MIB") ?? 600);
const COPY_ROUNDS = 3;
const DAYS = 30;
const KEPT = 7;
const DAY_MS = 86_400_000;
const NBD_PORT = 10_809;
const BLOCK_BYTES = 65_536;

const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("the vault", "a lab needs root");
    return [];
  }
  await using sites = await TwoSites.up();
  await pairVault(sites, { flags: `--keep-daily ${KEPT} --quota 0` });
  const files = `tar -cf - --sort=name /usr 2> /dev/null | head -c ${DATA_MIB + DAYS}M > /vms/ds/data.raw`;
  await sites.desk(1).must(files);
  for (const [vm, mib] of [["small", DATA_MIB / 10], ["large", DATA_MIB]] as const) {
    await sites.desk(1).must(
      `qemu-img dd -O qcow2 bs=1M count=${mib} if=/vms/ds/data.raw of=/vms/ds/${vm}.qcow2 &&
      virtx vm create -q --name ${vm} --cpu-model maximum --memory 64MiB --disk path=/vms/ds/${vm}.qcow2,man=managed &&
      virtx vm backup ${vm}`,
    );
  }
  return [...await firstPullRows(sites), ...await dailyRows(sites)];
};

/** What a copy has cost. */
interface Cost {
  readonly ms: number;
  /** Of both ends, with the programs that they run. */
  readonly cpuMs: number;
}

async function firstPullRows(sites: TwoSites): Promise<readonly BenchRow[]> {
  const pull = async (vm: string): Promise<Cost & { readonly peakMiB: number }> => {
    const pids = [1, 2].map((n) => sites.hosts.daemon(n).process.pid ?? 0);
    const usedMs = (): number => pids.reduce((sum, pid) => sum + cpuMs(`/proc/${pid}`), 0);
    // Resets the peak that the kernel reports.
    for (const pid of pids) await Deno.writeTextFile(`/proc/${pid}/clear_refs`, "5");
    const before = usedMs();
    const ms = await timed(() => sites.desk(2).must(`virtx vault pull berlin --vm ${vm}`));
    const cost = { ms, cpuMs: usedMs() - before };
    const peaks = await Promise.all(pids.map((pid) => residentMiB(pid, "VmHWM")));
    await sites.desk(2).must(`virtx backup delete ${vm} --all --yes`);
    return { ...cost, peakMiB: Math.max(...peaks) };
  };
  const small = await pull("small");
  const ours: Awaited<ReturnType<typeof pull>>[] = [];
  const plain: Cost[] = [];
  const bare: Cost[] = [];
  for (let round = 0; round < COPY_ROUNDS; round++) {
    ours.push(await pull("large"));
    await sites.desk(2).must("virtx vault update berlin --no-compress");
    plain.push(await pull("large"));
    await sites.desk(2).must("virtx vault update berlin --compress");
    bare.push(await bareCopy(sites));
  }
  await sites.desk(1).must("virtx backup delete small --all --yes");
  const rowsOf = (name: string, costs: readonly Cost[]): readonly BenchRow[] =>
    (["ms", "cpuMs"] as const).map((field) => {
      const median = (some: readonly Cost[]): number => percentile(some.map((cost) => cost[field]), 0.5);
      const title = field === "ms" ? name : `${name}, CPU time`;
      return atMostTimes(1.5, title, "ms", median(costs), "qemu-img over NBD with TLS", median(bare));
    });
  const peakMiB = percentile(ours.map(({ peakMiB }) => peakMiB), 0.5);
  return [
    ...rowsOf(`first pull of ${DATA_MIB} MiB`, ours),
    ...rowsOf("the same with --no-compress", plain),
    atMostTimes(1.2, "peak memory in the first pull", "MiB", peakMiB, "a tenth of the data", small.peakMiB),
  ];
}

/** The vault reads from a server at the source, and flushes its copy as a pull does. */
async function bareCopy(sites: TwoSites): Promise<Cost> {
  const source = sites.desk(1);
  const vault = sites.desk(2);
  const key = `qemu:${crypto.randomUUID().replaceAll("-", "")}`;
  for (const desk of [source, vault]) await desk.must(`echo ${key} > keys.psk`);
  const keys = (end: string): string => `--object tls-creds-psk,id=tls,dir=$PWD,endpoint=${end}`;
  const { address } = source.host;
  const served = awaitedLater(
    source.must(
      `qemu-nbd -r -f qcow2 -b ${address} -p ${NBD_PORT} ${
        keys("server")
      } --tls-creds tls /vms/ds/large.qcow2 && times`,
    ),
  );
  await source.shows(`ss -Hltn sport = ${NBD_PORT}`, /LISTEN/);
  const image = `--image-opts driver=nbd,host=${address},port=${NBD_PORT},tls-creds=tls`;
  const convert = `qemu-img convert -t writeback -O qcow2 ${keys("client")} ${image} /vms/ds/bare.qcow2`;
  let copied = "";
  const ms = await timed(async () => copied = await vault.must(`${convert} && times`));
  // The shell's `times` prints minutes and seconds.
  const cpuMs = `${copied} ${await served}`.matchAll(/(\d+)m([\d.]+)s/g)
    .reduce((sum, [, minutes, seconds]) => sum + 60_000 * Number(minutes) + 1_000 * Number(seconds), 0);
  await vault.must("rm /vms/ds/bare.qcow2");
  return { ms, cpuMs };
}

/**
 * Each day, 1.5 % of the disk changes. The source folds its chain on one day, and starts a new one on
 * another.
 */
async function dailyRows(sites: TwoSites): Promise<readonly BenchRow[]> {
  const source = sites.desk(1);
  const vault = sites.desk(2);
  const received = async (): Promise<number> =>
    (await vault.must("cat /sys/class/net/eth0/statistics/[rt]x_bytes")).trim().split("\n").reduce(
      (sum, line) => sum + Number(line),
      0,
    );
  const sent: number[] = [];
  let changedKiB = 0;
  let peakMiB = 0;
  await vault.must("virtx vault pull berlin");
  for (let day = 1; day < DAYS; day++) {
    const blocks = scatteredBlocks(DATA_MIB, seededRandom(day));
    changedKiB = blocks.length * BLOCK_BYTES / 1_024;
    const writes = blocks.map((block) => `write -q -s block ${64 * block}k 64k`).join("\n");
    await source.must(
      `dd if=/vms/ds/data.raw of=block bs=64K count=1 skip=${16 * (DATA_MIB + day)} status=none
      echo '${writes}' | qemu-io -t unsafe /vms/ds/large.qcow2 && virtx vm backup large ${
        day === 20 ? "--full" : "--incremental"
      }`,
    );
    if (day === 10) {
      await source.must(
        "virtx backup delete large $(virtx backup list large -o name | tail -2 | head -1) --fold --yes",
      );
    }
    await sites.shiftClock(2, day * DAY_MS);
    const before = await received();
    await vault.must("virtx vault pull berlin");
    sent[day] = (await received() - before) / 1_024;
    peakMiB = Math.max(peakMiB, parseInt(await vault.must("du -sk /vms/ds/.virtxd/backups")) / 1_024);
  }
  await vault.must(`[ $(virtx backup list large -o name | wc -l) = ${KEPT} ] && virtx backup verify`);
  const sentRow = (name: string, kib: number = NaN): BenchRow =>
    atMostTimes(1.2, name, "KiB", kib, "what changed", changedKiB);
  return [
    sentRow("an increment on the line", percentile(sent.slice(1), 0.5)),
    sentRow("after a fold at the source", sent[10]),
    sentRow("after a full backup at the source", sent[20]),
    atMostTimes(0.7, `most space for ${KEPT} of ${DAYS} backups`, "MiB", peakMiB, "the data", DATA_MIB),
  ];
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

export default bench;
