// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a compressed, always incremental job stores, writes and uploads. The disk holds a tar of this
 * machine's /usr, and so do the scattered changes. VIRTX_BENCH_MIB sets its size.
 */
import type { Backup } from "../../lib/model/storage/backup.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../tests/lab/support/test_lab.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { seededRandom } from "../../tests/support/virtual_time.ts";
import { delay } from "../../lib/std/delay.ts";
import { print } from "../progress.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";

const DATA_MIB = Number(Deno.env.get("VIRTX_BENCH_MIB") ?? 2_048);
const RUNS = 30;
const KEPT = 7;
const BLOCKS_PER_MIB = 16;
const CHANGED_BLOCKS = Math.round(0.015 * DATA_MIB * BLOCKS_PER_MIB);
const CHANGED_MIB = CHANGED_BLOCKS / BLOCKS_PER_MIB;
const ROUNDS = 3;
const PATIENCE_MS = 900_000;
/** Each has a pool of its name. Folds keep more for the one with a target. */
const JOBS = ["local", "uploaded"];
const WORK = "/vms/ds/work";
const RESTIC = `RESTIC_PASSWORD=bench restic -q --no-cache -r ${WORK}/images`;

type Shell = (line: string) => Promise<string>;

const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("the space of backups", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  for (const job of JOBS) {
    await lab.host(1).exec([
      "sh",
      "-ec",
      `mkdir -p /vms/${job} /vms/ds/${job}; mount --bind /vms/${job} /vms/ds/${job}`,
    ]);
  }
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const sh: Shell = async (line) => {
    const { code, stdout, stderr } = await desk.sh(
      `set -e; mkdir -p ${WORK}; cd ${WORK}; ${line}`,
      PATIENCE_MS,
    );
    if (code !== 0) throw new Error(`${line}: ${stderr}`);
    return stdout.trim();
  };
  const neededMiB = Math.ceil(DATA_MIB + RUNS * CHANGED_MIB);
  const bytes = await sh(`tar c --sort=name /usr | head -c ${neededMiB}M > files; stat -c %s files`);
  if (Number(bytes) < neededMiB * 2 ** 20) {
    skip("the space of backups", `/usr has less than ${neededMiB} MiB`);
    return [];
  }
  const smallPeak = await peakMiB(cluster, sh, "small", Math.ceil(DATA_MIB / 10));
  const peak = await peakMiB(cluster, sh, "large", DATA_MIB);
  return [
    atMostTimes(1.1, "peak memory in compressing and folding", "MiB", peak, "a tenth of the data", smallPeak),
    ...await jobRows(cluster, sh),
    await fullBackupRow(sh),
  ];
};
export default bench;

/** Creates a VM, whose disk stays as `image`, and measures a new daemon while it folds a full backup. */
async function peakMiB(cluster: LabCluster, sh: Shell, vm: string, mib: number): Promise<number> {
  await sh(`head -c ${mib}M files > image; qemu-img convert -f raw -O qcow2 image ${vm}.qcow2
    virtx vm create --name ${vm} --cpu-model maximum --memory 64MiB --disk path=${WORK}/${vm}.qcow2 --start`);
  const { process: { pid } } = await cluster.startDaemon(1);
  await Deno.writeTextFile(`/proc/${pid}/clear_refs`, "5"); // resets the peak
  await sh(`virtx vm backup ${vm} --compress; first=$(virtx backup list ${vm} -o name)
    virtx vm backup ${vm} --compress; virtx backup delete ${vm} $first --fold --yes
    virtx backup delete ${vm} --all --yes`);
  return await residentMiB(pid, "VmHWM");
}

async function fullBackupRow(sh: Shell): Promise<BenchRow> {
  const timed = async (line: string): Promise<number> => {
    const began = performance.now();
    await sh(line);
    return performance.now() - began;
  };
  await sh("virtx backup job set uploaded --target none; virtx backup target remove far --yes");
  const ours: number[] = [];
  const bare: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    ours.push(await timed("virtx vm backup large --full --compress --pool /vms/ds/local"));
    bare.push(
      await timed("qemu-img convert -U -W -c -o compression_type=zstd -O qcow2 large.qcow2 bare; sync bare"),
    );
    await sh("rm bare; virtx backup delete large --all --yes");
  }
  return atMostTimes(
    1.2,
    `compressed full backup of ${DATA_MIB} MiB`,
    "ms",
    percentile(ours, 0.5),
    "qemu-img convert -c -W",
    percentile(bare, 0.5),
  );
}

async function jobRows(cluster: LabCluster, sh: Shell): Promise<readonly BenchRow[]> {
  const usedMiB = async (path: string): Promise<number> => parseInt(await sh(`du -sk ${path}`)) / 1_024;
  await sh(`${RESTIC} init; virtx backup target add far /var/lib/far <<< password`);
  for (const job of JOBS) {
    await sh(`virtx backup job set ${job} --selector name=large --schedule '0 0 29 2 *' --compress \\
      --keep-last ${KEPT} --pool /vms/ds/${job} --target ${job === "local" ? "none" : "far"}`);
  }
  // No file is changed in place, so each version of each file is written once.
  const pools = JOBS.map((job) => ({ job, peakMiB: 0, files: new Set<string>() }));
  const seen = new Set<string>();
  const uploads: number[] = [];
  for (let run = 0; run < RUNS; run++) {
    if (run > 0) await change(sh, run);
    const before = await usedMiB("/var/lib/far/data");
    await sh(JOBS.map((job) => `virtx backup job run ${job}`).join(";"));
    await untilIdle(cluster, sh, seen);
    if (run > 0) uploads.push(await usedMiB("/var/lib/far/data") - before);
    for (const pool of pools) {
      pool.peakMiB = Math.max(pool.peakMiB, await usedMiB(`/vms/ds/${pool.job}`));
      const files = await sh(`find /vms/ds/${pool.job} -type f -printf '%k %i %T@\\n'`);
      for (const file of files.split("\n")) pool.files.add(file);
    }
    if (run >= RUNS - KEPT) await sh(`${RESTIC} backup image`);
    print(
      `run ${run + 1}: ${pools.map(({ peakMiB }) => peakMiB.toFixed()).join(" and ")} MiB, upload ${
        uploads.at(-1)?.toFixed(1) ?? "of all"
      }\n`,
    );
  }
  for (const job of JOBS) {
    await sh(
      `qemu-img compare -f raw image $(ls /vms/ds/${job}/.virtxd/backups/*/*/disk0.qcow2 | tail -n 1)`,
    );
  }
  // 0.4.0 stores plain images, and starts a new chain after as many backups as it keeps.
  const fulls = Math.ceil(RUNS / KEPT);
  const formerMiB = fulls * await usedMiB("large.qcow2") + (RUNS - fulls) * CHANGED_MIB;
  return [
    ...pools.flatMap(({ job, peakMiB, files }) => {
      const writtenMiB = [...files].reduce((sum, file) => sum + parseInt(file) / 1_024, 0);
      return [
        atMostTimes(0.7, `most pool use between runs, ${job}`, "MiB", peakMiB, "the data", DATA_MIB),
        atMostTimes(0.5, `written in ${RUNS} runs, ${job}`, "MiB", writtenMiB, "0.4.0, computed", formerMiB),
      ];
    }),
    { name: `restic with the last ${KEPT} images`, value: await usedMiB("images"), unit: "MiB" },
    atMostTimes(1.2, "median upload of a run", "MiB", percentile(uploads, 0.5), "what changed", CHANGED_MIB),
    atMostTimes(1.2, "largest upload of a run", "MiB", Math.max(...uploads), "what changed", CHANGED_MIB),
  ];
}

/** Writes the same scattered blocks through the guest's device and into `image`. */
async function change(sh: Shell, run: number): Promise<void> {
  const random = seededRandom(run);
  const blocks = new Set<number>();
  while (blocks.size < CHANGED_BLOCKS) blocks.add(Math.floor(random() * DATA_MIB * BLOCKS_PER_MIB));
  const writes = [...blocks].map((block, n) => `write -q -s ${WORK}/new${100_000 + n} ${64 * block}k 64k`);
  const uuid = await sh("virtx vm get large -o 'template={uuid}'");
  const alias = /<disk [^]*?<alias name='([^']+)'/.exec(await sh(`virsh dumpxml ${uuid}`))?.[1];
  const device = `/machine/peripheral/${alias}/virtio-backend`;
  await sh(
    `dd if=files bs=64K skip=${DATA_MIB * BLOCKS_PER_MIB + run * CHANGED_BLOCKS} count=${CHANGED_BLOCKS} |
      split -b 64K -a 6 --numeric-suffixes=100000 - new
    echo '${writes.join("\n")}' > writes; qemu-io -t unsafe -f raw image < writes
    sed "s|.*|qemu-monitor-command ${uuid} --hmp 'qemu-io -d ${device} \\"&\\"'|" writes | virsh -q`,
  );
}

/** Waits for a new backup of each job, and for its retention, folds and upload. */
async function untilIdle(cluster: LabCluster, sh: Shell, seen: Set<string>): Promise<void> {
  const items = async <T>(path: string): Promise<T[]> =>
    (await cluster.daemon(1).json<{ items: T[] }>("GET", path)).items;
  const expected = seen.size + JOBS.length;
  const deadline = performance.now() + PATIENCE_MS;
  for (let idleLooks = 0; idleLooks < 2; await delay(700)) {
    if (performance.now() > deadline) throw new Error(await sh("virtx problem list"));
    idleLooks++;
    if ((await items("/operations?state=running")).length > 0) {
      idleLooks = 0;
      continue;
    }
    const backups = await items<Backup>("/backups");
    for (const { name } of backups) seen.add(name);
    const newest = backups.findLast(({ job }) => job === "uploaded")?.name;
    const isUploaded = await sh(`find /vms/ds/uploaded -path '*/${newest}/offsite.*' || true`) !== "";
    if (seen.size < expected || backups.length > JOBS.length * KEPT || !isUploaded) idleLooks = 0;
  }
}
