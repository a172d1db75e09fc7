// SPDX-License-Identifier: GPL-2.0-or-later
import { TwoSites } from "../../tests/lab/support/two_sites.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { atMost, atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = 600;
const CHANGED_BLOCKS = 128;
const BLOCK_BYTES = 65_536;
const IDLE_ROUNDS = 5;
const NBD_PORT = 10_809;

/** Cycles, the first copy against qemu-img over NBD, a resync and a switchover, between two lab hosts. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("replication", "a lab needs root");
    return [];
  }
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const timed = async (line: string): Promise<number> =>
    Number(await a.must(`a=$(date +%s%N); { ${line}; } > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  const sync = async (vm: string): Promise<number> =>
    JSON.parse(await a.must(`virtx replica sync ${vm} -o json`))[0].sent;
  const pids = [1, 2].map((n) => sites.hosts.daemon(n).process.pid);

  const firstCopy = async (
    vm: string,
    mib: number,
  ): Promise<{ uuid: string; ms: number; peakMiB: number }> => {
    const disk = `/vms/ds/${vm}.qcow2`;
    await a.must(
      `qemu-img create -f qcow2 ${disk} ${mib}M && seq -f 'write -P 7 %gM 20M' 0 20 ${
        mib - 1
      } | qemu-io ${disk}`,
    );
    const flags = `--cpu-model maximum --memory 64MiB -q --start --disk path=${disk},man=managed`;
    const uuid = (await a.must(`virtx vm create --name ${vm} ${flags}`)).trim();
    // Resets the peak that the kernel reports.
    for (const pid of pids) await Deno.writeTextFile(`/proc/${pid}/clear_refs`, "5");
    const ms = await timed(`virtx vm replicate ${vm} --to b --every 1d && virtx replica sync ${vm}`);
    const peaks = await Promise.all(pids.map((pid) => residentMiB(pid, "VmHWM")));
    return { uuid, ms, peakMiB: Math.max(...peaks) };
  };
  const small = await firstCopy("small", DATA_MIB / 10);
  const large = await firstCopy("large", DATA_MIB);
  await b.must(`qemu-img create -f qcow2 /vms/ds/bare.qcow2 ${DATA_MIB}M`);
  await b.must(
    `qemu-nbd --fork -f qcow2 -b ${b.host.address} -p ${NBD_PORT} /vms/ds/bare.qcow2 > /dev/null 2>&1`,
  );
  const target = `nbd://${b.host.address}:${NBD_PORT}`;
  const bareMs = await timed(`qemu-img convert -U -n -t writeback -O raw /vms/ds/large.qcow2 ${target}`);

  const idle: Record<string, number[]> = { small: [], large: [] };
  for (let round = 0; round < IDLE_ROUNDS; round++) {
    for (const [vm, times] of Object.entries(idle)) times.push(await timed(`virtx replica sync ${vm}`));
  }

  const alias = /<disk [^]*?<alias name='([^']+)'/.exec(await a.must(`virsh dumpxml ${large.uuid}`))?.[1];
  const writes = Array.from({ length: CHANGED_BLOCKS }, (_, n) => `write -P 9 ${4 * n}M ${BLOCK_BYTES}`);
  const monitor = (command: string): string =>
    `qemu-monitor-command ${large.uuid} --hmp 'qemu-io -d /machine/peripheral/${alias}/virtio-backend "${command}"'`;
  await a.host.exec(["virsh", "-q", [...writes, "flush"].map(monitor).join(";")]);
  const cycleBytes = await sync("large");

  await a.must(`kill -KILL $(cat /run/libvirt/qemu/${large.uuid}.pid)`);
  await a.shows("virtx vm get large --state -o 'template={state}'", /off|crashed|stopped/);
  await a.must("virtx vm start large");
  const resyncBytes = await sync("large");

  const restartMs = await timed("virtx vm restart large --force");
  // An upper bound of the downtime: it includes the cycle before, and the reversal after.
  const switchoverMs = await timed("virtx vm switchover large --force --yes");

  const rate = (ms: number): number => 1_000 * DATA_MIB / ms;
  const ratio = bareMs / large.ms;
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
    {
      name: `first copy of ${DATA_MIB} MiB`,
      value: rate(large.ms),
      unit: "MiB/s",
      comparedTo: "qemu-img convert over NBD",
      comparedValue: rate(bareMs),
      ratio,
      target: "≥ 0.7 ×",
      ok: ratio >= 0.7,
    },
    atMost("a resync after a crash sends", 100 * resyncBytes / (DATA_MIB * 2 ** 20), "% of the disk", 1),
    atMost("a switchover, beyond a stop and a start", switchoverMs - restartMs, "ms", 5_000),
    atMostTimes(
      1.2,
      "peak memory in the first copy",
      "MiB",
      large.peakMiB,
      "a tenth of the data",
      small.peakMiB,
    ),
  ];
};

export default bench;
