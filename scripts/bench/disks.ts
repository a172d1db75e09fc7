// SPDX-License-Identifier: GPL-2.0-or-later
import type { Backup } from "../../lib/model/storage/backup.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";

const MOST = 1.1;
/** The guest changes this many pieces of 1 MiB between two backups. */
const CHANGED_MIB = 64;

/** Commands for disks against the same work by qemu-img and virsh. Both sides start their programs. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("disks", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const rows: BenchRow[] = [];
  const timed = async (line: string) => {
    const said = await desk.must(
      `sync; a=$(date +%s%N); { ${line}; } > /dev/null && echo $(($(date +%s%N) - a))`,
    );
    return Number(said) / 1e6;
  };
  const row = (name: string, unit: string, value: number, comparedTo: string, comparedValue: number) =>
    rows.push(atMostTimes(MOST, name, unit, value, comparedTo, comparedValue));
  const compare = async (name: string, ours: string, theirs: string) =>
    row(name, "ms", await timed(`virtx ${ours}`), "qemu-img and virsh", await timed(theirs));

  const create = "vm create --cpu-model maximum --memory 64MiB -q --name";
  await desk.must(
    "head -c 2G /dev/urandom > /vms/ds/data.raw && cd /vms/ds && qemu-img convert -O qcow2 data.raw full.qcow2 && rm data.raw",
  );
  const uuid = (await desk.must(`virtx ${create} full --disk path=/vms/ds/full.qcow2,man=managed`)).trim();
  await desk.must(
    `virsh dumpxml ${uuid} | sed '/<metadata>/,/<.metadata>/d; s/<name>.*</<name>plain</; ` +
      `s/${uuid}/${crypto.randomUUID()}/; s/full/plain/' > plain.xml`,
  );
  await compare(
    "create a VM with a thin disk of 100 GiB",
    `${create} thin --disk /vms/ds/thin.qcow2,size=100GiB`,
    "qemu-img create -f qcow2 /vms/ds/other.qcow2 100G && virsh define plain.xml",
  );
  await compare(
    "grow a disk",
    "vm update thin --disk path=/vms/ds/thin.qcow2,size=200GiB",
    "qemu-img resize /vms/ds/other.qcow2 200G",
  );
  await compare(
    "clone 2 GiB",
    "vm clone full copy",
    "qemu-img convert -t writeback -O qcow2 /vms/ds/full.qcow2 /vms/ds/plain.qcow2 && virsh define plain.xml",
  );
  await desk.must("virtx vm start full && virsh start plain");
  await compare(
    "snapshot of a running VM",
    "snapshot create full a",
    "virsh snapshot-create-as plain a --disk-only --no-metadata",
  );
  await compare(
    "revert, with the restart",
    "snapshot revert full a --yes",
    "virsh destroy plain && qemu-img create -f qcow2 -F qcow2 -b plain.qcow2 /vms/ds/plain.a && virsh start plain",
  );

  await desk.must("virtx vm backup full");
  const [, alias] = /<disk [^]*?<alias name='([^']+)'/.exec(await desk.must(`virsh dumpxml ${uuid}`)) ?? [];
  const device = `/machine/peripheral/${alias}/virtio-backend`;
  await desk.must(
    `for n in $(seq ${CHANGED_MIB}); do virsh qemu-monitor-command ${uuid} --hmp ` +
      `"qemu-io -d ${device} \\"write -P 7 $((n * 30))M 1M\\""; done`,
  );
  const readMiB = async () =>
    Number(
      await desk.must(`awk '/^read_bytes/ { print $2 }' /proc/$(cat /run/libvirt/qemu/${uuid}.pid)/io`),
    ) /
    2 ** 20;
  const before = await readMiB();
  await desk.must("virtx vm backup full");
  row("an incremental backup reads", "MiB", await readMiB() - before, "what has changed", CHANGED_MIB);
  const backups: Backup[] = JSON.parse(await desk.must("virtx backup list full -o json"));
  row(
    "an incremental backup takes",
    "MiB",
    backups[1]?.disks[0]?.physical ?? NaN,
    "what has changed",
    CHANGED_MIB,
  );
  return rows;
};
export default bench;
