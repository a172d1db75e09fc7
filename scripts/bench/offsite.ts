// SPDX-License-Identifier: GPL-2.0-or-later
import { regularly } from "../../lib/std/regularly.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { atMostTimes, type Bench } from "./row.ts";

const SMALL_MIB = 100, LARGE_MIB = 10 * SMALL_MIB;
/** Scattered writes of 64 KiB between two backups. */
const WRITES = 128;

/**
 * What off-site backups of a running VM upload, with data that does not compress, and the daemon's memory.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("off-site backups", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  await desk.must("virtx backup target add far /var/lib/far <<< password");
  const storedMiB = async (): Promise<number> => parseInt(await desk.must("du -sb /var/lib/far")) / 2 ** 20;
  const uploadedMiB = async (vm: string, flags = ""): Promise<number> => {
    const before = await storedMiB();
    await desk.must(`virtx vm backup ${vm} ${flags}`);
    await desk.must(`virtx backup target upload far ${vm}`);
    return await storedMiB() - before;
  };
  /** The peak of a new daemon during a backup, its upload and its way back. */
  const peakMiB = async (vm: string, mib: number): Promise<number> => {
    await desk.must(
      `cd /vms/ds && head -c ${mib}M /dev/urandom > raw && qemu-img convert -O qcow2 raw ${vm}.qcow2 && rm raw`,
    );
    await desk.must(
      `virtx vm create --name ${vm} --cpu-model maximum --memory 64MiB --disk path=/vms/ds/${vm}.qcow2 --start`,
    );
    const { process } = await cluster.startDaemon(1), samples: number[] = [];
    using _sampling = regularly(100, async () => samples.push(await residentMiB(process.pid, "RssAnon")));
    await uploadedMiB(vm);
    await desk.must(`virtx backup delete ${vm} --all --yes && virtx backup target fetch far ${vm}`);
    return Math.max(...samples);
  };
  const [small, large] = [await peakMiB("small", SMALL_MIB), await peakMiB("large", LARGE_MIB)];
  const again = await uploadedMiB("large", "--full");

  const uuid = (await desk.must("virtx vm get large -o 'template={uuid}'")).trim();
  const [, alias] = /<disk [^]*?<alias name='([^']+)'/.exec(await desk.must(`virsh dumpxml ${uuid}`)) ?? [];
  await desk.must(
    `head -c ${64 * WRITES}K /dev/urandom | split -b 64K -a 3 --numeric-suffixes=100 - /vms/ds/new`,
  );
  const writes = Array.from(
    { length: WRITES },
    (_, n) =>
      `qemu-monitor-command ${uuid} --hmp 'qemu-io -d /machine/peripheral/${alias}/virtio-backend ` +
      `"write -s /vms/ds/new${100 + n} ${7 * n}M 64k"'`,
  );
  await desk.host.exec(["virsh", "-q", writes.join(";")]);
  const changed = WRITES / 16, increment = await uploadedMiB("large");
  if (increment < changed) throw new Error("The writes have not reached the backup");
  return [
    atMostTimes(1.3, "an incremental backup uploads", "MiB", increment, "what has changed", changed),
    atMostTimes(0.1, "a new full backup of an unchanged disk uploads", "MiB", again, "its data", LARGE_MIB),
    atMostTimes(
      1.1,
      "the daemon's peak memory for an off-site backup",
      "MiB",
      large,
      "a tenth of the disk",
      small,
    ),
  ];
};
export default bench;
