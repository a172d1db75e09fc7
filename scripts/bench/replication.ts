// SPDX-License-Identifier: GPL-2.0-or-later
import { awaitedLater } from "../../lib/std/background.ts";
import { TwoSites } from "../../tests/lab/support/two_sites.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { cpuSecondsOf, lineRows } from "./support/replication_line.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = 600;
const CHANGED_BLOCKS = 128;
const BLOCK_BYTES = 65_536;
const IDLE_ROUNDS = 15;
const COPY_ROUNDS = 3;
const NBD_PORT = 10_809;

/** The wall time of a copy, and the CPU time of both of its ends. */
interface Copy {
  readonly ms: number;
  readonly cpuS: number;
}

/** Cycles, the first copy against qemu-img over NBD, a resync and a switchover, between two lab hosts. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("replication", "a lab needs root");
    return [];
  }
  return [...await cycleRows(), ...await lineRows()];
};

async function cycleRows(): Promise<BenchRow[]> {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const timed = async (line: string): Promise<number> =>
    Number(await a.must(`a=$(date +%s%N); { ${line}; } > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  const sync = async (vm: string): Promise<number> =>
    JSON.parse(await a.must(`virtx replica sync ${vm} -o json`))[0].sent;
  const pids = [1, 2].map((n) => sites.hosts.daemon(n).process.pid ?? 0);

  const create = async (vm: string, mib: number): Promise<string> => {
    const disk = `/vms/ds/${vm}.qcow2`;
    const writes = `seq -f 'write -P 7 %gM 20M' 0 20 ${mib - 1}`;
    await a.must(`qemu-img create -f qcow2 ${disk} ${mib}M && ${writes} | qemu-io ${disk}`);
    const flags = `--cpu-model maximum --memory 64MiB -q --start --disk path=${disk},man=managed`;
    return (await a.must(`virtx vm create --name ${vm} ${flags}`)).trim();
  };
  const firstCopy = async (vm: string): Promise<Copy & { readonly peakMiB: number }> => {
    // Resets the peak that the kernel reports.
    for (const pid of pids) await Deno.writeTextFile(`/proc/${pid}/clear_refs`, "5");
    const before = await cpuSecondsOf(pids);
    const ms = await timed(`virtx vm replicate ${vm} --to b --every 1d && virtx replica sync ${vm}`);
    const peaks = await Promise.all(pids.map((pid) => residentMiB(pid, "VmHWM")));
    return { ms, cpuS: await cpuSecondsOf(pids) - before, peakMiB: Math.max(...peaks) };
  };
  const key = `qemu:${crypto.randomUUID().replaceAll("-", "")}`;
  for (const desk of [a, b]) await desk.must(`echo ${key} > keys.psk`);
  const bareCopy = async (isEncrypted: boolean): Promise<Copy> => {
    const keys = (end: string): string =>
      isEncrypted ? `--object tls-creds-psk,id=tls,dir=$PWD,endpoint=${end}` : "";
    const file = "/vms/ds/bare.qcow2";
    const { address } = b.host;
    await b.must(`qemu-img create -f qcow2 ${file} ${DATA_MIB}M`);
    const server = `qemu-nbd -f qcow2 -b ${address} -p ${NBD_PORT} ${keys("server")}`;
    const served = awaitedLater(
      b.must(withTimes(`${server} ${isEncrypted ? "--tls-creds tls" : ""} ${file}`)),
    );
    await b.shows(`ss -Hltn sport = ${NBD_PORT}`, /LISTEN/);
    const target = `driver=nbd,host=${address},port=${NBD_PORT}${isEncrypted ? ",tls-creds=tls" : ""}`;
    const convert = `qemu-img convert -U -n -t writeback ${keys("client")} --target-image-opts`;
    const client = readTimes(await a.must(withTimes(`${convert} /vms/ds/large.qcow2 ${target}`)));
    const cpuS = client.cpuS + readTimes(await served).cpuS;
    await b.must(`rm ${file}`);
    return { ms: client.ms, cpuS };
  };

  await create("small", DATA_MIB / 10);
  const uuid = await create("large", DATA_MIB);
  const small = await firstCopy("small");
  const ours: Awaited<ReturnType<typeof firstCopy>>[] = [];
  const plain: Copy[] = [];
  const encrypted: Copy[] = [];
  for (let round = 0; round < COPY_ROUNDS; round++) {
    if (round > 0) await a.must("virtx replica delete large --yes");
    ours.push(await firstCopy("large"));
    plain.push(await bareCopy(false));
    encrypted.push(await bareCopy(true));
  }

  const idle: Record<string, number[]> = { small: [], large: [] };
  for (let round = 0; round < IDLE_ROUNDS; round++) {
    for (const [vm, times] of Object.entries(idle)) times.push(await timed(`virtx replica sync ${vm}`));
  }

  const alias = /<disk [^]*?<alias name='([^']+)'/.exec(await a.must(`virsh dumpxml ${uuid}`))?.[1];
  const writes = Array.from({ length: CHANGED_BLOCKS }, (_, n) => `write -P 9 ${4 * n}M ${BLOCK_BYTES}`);
  const monitor = (command: string): string =>
    `qemu-monitor-command ${uuid} --hmp 'qemu-io -d /machine/peripheral/${alias}/virtio-backend "${command}"'`;
  await a.host.exec(["virsh", "-q", [...writes, "flush"].map(monitor).join(";")]);
  const cycleBytes = await sync("large");

  await a.must(`kill -KILL $(cat /run/libvirt/qemu/${uuid}.pid)`);
  await a.shows("virtx vm get large --state -o 'template={state}'", /off|crashed|stopped/);
  await a.must("virtx vm start large");
  const resyncBytes = await sync("large");

  const restartMs = await timed("virtx vm restart large --force");
  // An upper bound of the downtime: it includes the cycle before, and the reversal after.
  const switchoverMs = await timed("virtx vm switchover large --force --yes");

  const median = <T>(copies: readonly T[], figure: (copy: T) => number): number =>
    percentile(copies.map(figure), 0.5);
  const rate = ({ ms }: Copy): number => 1_000 * DATA_MIB / ms;
  const cost = ({ cpuS }: Copy): number => 1_024 * cpuS / DATA_MIB;
  const against = (name: string, unit: string, figure: (copy: Copy) => number, bare: readonly Copy[]) => {
    const value = median(ours, figure);
    const comparedValue = median(bare, figure);
    const comparedTo = `qemu-img convert over NBD${bare === plain ? "" : " with TLS"}`;
    return { name, value, unit, comparedTo, comparedValue, ratio: value / comparedValue };
  };
  const speed = against(`first copy of ${DATA_MIB} MiB`, "MiB/s", rate, plain);
  return [
    atMostTimes(1.1, "a cycle sends", "KiB", cycleBytes / 1_024, "what has changed", CHANGED_BLOCKS * 64),
    atMostTimes(
      1.2,
      `an idle cycle of ${DATA_MIB} MiB`,
      "ms",
      percentile(idle.large ?? [], 0.5),
      "a tenth of the disk",
      percentile(idle.small ?? [], 0.5),
    ),
    { ...speed, target: "≥ 0.7 ×", ok: speed.ratio >= 0.7 },
    against("first copy, both encrypted", "MiB/s", rate, encrypted),
    against("CPU time of the first copy", "s/GiB", cost, plain),
    against("CPU time, both encrypted", "s/GiB", cost, encrypted),
    atMost("a resync after a crash sends", 100 * resyncBytes / (DATA_MIB * 2 ** 20), "% of the disk", 1),
    atMost("a switchover, beyond a stop and a start", switchoverMs - restartMs, "ms", 5_000),
    atMostTimes(
      1.2,
      "peak memory in the first copy",
      "MiB",
      median(ours, ({ peakMiB }) => peakMiB),
      "a tenth of the data",
      small.peakMiB,
    ),
  ];
}

function withTimes(line: string): string {
  return `TIMEFORMAT='%R %U %S'; { time ${line}; } 2>&1`;
}

function readTimes(output: string): Copy {
  const [wall = NaN, user = NaN, system = NaN] = output.trim().split(/\s+/).slice(-3).map(Number);
  return { ms: 1_000 * wall, cpuS: user + system };
}

export default bench;
