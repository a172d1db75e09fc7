// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a compressed, always incremental job stores, writes and uploads. The scattered changes are system
 * files too. VIRTX_BENCH_MIB sets the size of the disk, and VIRTX_BENCH_RUNS the number of backups.
 */
import { FAST_POLLING } from "../../tests/lab/support/test_lab.ts";
import { seededRandom } from "../../tests/support/virtual_time.ts";
import { delay } from "../../lib/std/delay.ts";
import { print } from "../progress.ts";
import { atMostTimes, type BenchRow } from "./row.ts";
import {
  backupBench,
  type BackupLab,
  DATA_MIB,
  PATIENCE_MS,
  scatteredBlocks,
  type Shell,
  WORK,
} from "./support/backup_lab.ts";
import { percentile } from "./support/stall.ts";

const RUNS = Number(Deno.env.get("VIRTX_BENCH_RUNS") ?? 30);
const KEPT = 7;
const BLOCKS_PER_MIB = 16;
const CHANGED_BLOCKS = Math.round(0.015 * DATA_MIB * BLOCKS_PER_MIB);
const CHANGED_MIB = CHANGED_BLOCKS / BLOCKS_PER_MIB;
/** Each has a pool of its name. Folds keep more for the one with a target. */
const JOBS = ["local", "uploaded"];
const RESTIC = `RESTIC_PASSWORD=bench restic -q --no-cache -r ${WORK}/images`;
/** The prefix of a file for each changed block, in memory. */
const BLOCKS = "/tmp/block";

export default backupBench("the space of backups", {
  pools: JOBS,
  spareMiB: RUNS * CHANGED_MIB,
  timeScale: FAST_POLLING,
}, jobRows);

/** Prints the figures so far after each run, since all of them take long. */
async function jobRows(lab: BackupLab): Promise<readonly BenchRow[]> {
  const { sh } = lab;
  const usedMiB = async (path: string): Promise<number> => parseInt(await sh(`du -sk ${path}`)) / 1_024;
  const uuid = await sh("virtx vm get large -o 'template={uuid}'");
  await sh(`dd if=files of=image bs=1M count=${DATA_MIB}; virtx vm start large
    ${RESTIC} init; virtx backup target add far /var/lib/far <<< password`);
  for (const job of JOBS) {
    await sh(`virtx backup job set ${job} --vm large --schedule '0 0 29 2 *' --compress \\
      --keep-last ${KEPT} --pool /vms/ds/${job} --target ${job === "local" ? "none" : "far"}`);
  }
  const pools = JOBS.map((job) => ({ job, peakMiB: 0, writtenMiB: 0 }));
  // No file is changed in place, so each version of each file is written once.
  const versions = new Set<string>();
  const uploads: number[] = [];
  // The version of the full image of the job with a target, after each run.
  const fullImages: string[] = [];
  for (let run = 0; run < RUNS; run++) {
    if (run > 0) await change(sh, uuid, run);
    const before = await usedMiB("/var/lib/far/data");
    await Promise.all([runJobs(lab), run >= RUNS - KEPT && sh(`${RESTIC} backup image`)]);
    const uploadMiB = await usedMiB("/var/lib/far/data") - before;
    uploads.push(uploadMiB);
    fullImages.push(
      await sh(`ls -Si /vms/ds/uploaded/.virtxd/backups/*/*/disk0.qcow2 | awk 'NR == 1 { print $1 }'`),
    );
    const figures = [`upload ${uploadMiB.toFixed(1)}`, `restic ${(await usedMiB("images")).toFixed()}`];
    for (const pool of pools) {
      const files = (await sh(`find /vms/ds/${pool.job} -type f -printf '%k %i %T@\\n'`)).split("\n");
      pool.peakMiB = Math.max(pool.peakMiB, totalMiB(files));
      pool.writtenMiB += totalMiB(files.filter((file) => !versions.has(file)));
      for (const file of files) versions.add(file);
      figures.push(`${pool.job} ${totalMiB(files).toFixed()} (${pool.writtenMiB.toFixed()} written)`);
    }
    print(`run ${run + 1}, MiB: ${figures.join(", ")}\n`);
  }
  await Promise.all(
    JOBS.map((job) => sh(`qemu-img compare -f raw -F qcow2 image ${newestOf(job)}/disk0.qcow2`)),
  );
  // Plain images, with a new chain after as many backups as are kept.
  const fulls = Math.ceil(RUNS / KEPT);
  const plainMiB = fulls * await usedMiB("large.qcow2") + (RUNS - fulls) * CHANGED_MIB;
  // A fold into the full image may compact it, which the upload of that run or of the next one has to send.
  const followsFold = (run: number): boolean => fullImages[run] !== fullImages[Math.max(0, run - 2)];
  const ordinary = uploads.filter((_, run) => run > 0 && !followsFold(run));
  const afterFolds = uploads.filter((_, run) => followsFold(run));
  return [
    ...pools.flatMap(({ job, peakMiB, writtenMiB }) => [
      atMostTimes(0.7, `most pool use between runs, ${job}`, "MiB", peakMiB, "the data", DATA_MIB),
      atMostTimes(
        0.5,
        `written in ${RUNS} runs, ${job}`,
        "MiB",
        writtenMiB,
        "plain chains, computed",
        plainMiB,
      ),
    ]),
    { name: `restic with the last ${KEPT} images`, value: await usedMiB("images"), unit: "MiB" },
    atMostTimes(
      1.2,
      "median upload of a run",
      "MiB",
      percentile(uploads.slice(1), 0.5),
      "what changed",
      CHANGED_MIB,
    ),
    atMostTimes(
      1.2,
      "largest upload between folds",
      "MiB",
      Math.max(...ordinary),
      "what changed",
      CHANGED_MIB,
    ),
    ...afterFolds.length === 0 ? [] : [
      atMostTimes(
        1.2,
        "largest upload after a fold",
        "MiB",
        Math.max(...afterFolds),
        "the first",
        uploads[0] ?? NaN,
      ),
    ],
  ];
}

/** @param files lines that begin with KiB */
function totalMiB(files: readonly string[]): number {
  return files.reduce((sum, file) => sum + parseInt(file) / 1_024, 0);
}

/** A shell word for the directory of a job's newest backup. */
function newestOf(job: string): string {
  return `$(ls -d /vms/ds/${job}/.virtxd/backups/*/*/ | tail -n 1)`;
}

/** Writes the same scattered blocks through the guest's device and into `image`. */
async function change(sh: Shell, uuid: string, run: number): Promise<void> {
  const writes = scatteredBlocks(DATA_MIB, seededRandom(run))
    .map((block, n) => `write -q -s ${BLOCKS}${100_000 + n} ${64 * block}k 64k`);
  const alias = /<disk [^]*?<alias name='([^']+)'/.exec(await sh(`virsh dumpxml ${uuid}`))?.[1];
  const device = `/machine/peripheral/${alias}/virtio-backend`;
  await sh(
    `dd if=files bs=64K skip=${DATA_MIB * BLOCKS_PER_MIB + run * CHANGED_BLOCKS} count=${CHANGED_BLOCKS} |
      split -b 64K -a 6 --numeric-suffixes=100000 - ${BLOCKS}
    echo '${writes.join("\n")}' > writes; qemu-io -t unsafe -f raw image < writes
    sed "s|.*|qemu-monitor-command ${uuid} --hmp 'qemu-io -d ${device} \\"&\\"'|" writes | virsh -q`,
  );
}

/** Waits for the folds and the upload too. */
async function runJobs({ cluster, sh }: BackupLab): Promise<void> {
  await Promise.all(JOBS.map((job) => sh(`virtx backup job run ${job} --wait`)));
  const deadline = performance.now() + PATIENCE_MS;
  for (let idleLooks = 0; idleLooks < 2;) {
    if (performance.now() > deadline) throw new Error(await sh("virtx problem list"));
    await delay(700);
    const { items } = await cluster.daemon(1).json<{ items: unknown[] }>("GET", "/operations?state=running");
    const isIdle = items.length === 0 && /^offsite\./m.test(await sh(`ls ${newestOf("uploaded")}`));
    idleLooks = isIdle ? idleLooks + 1 : 0;
  }
}
