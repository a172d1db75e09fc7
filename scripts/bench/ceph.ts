// SPDX-License-Identifier: GPL-2.0-or-later
import { CephDesk } from "../../tests/lab/support/ceph_desk.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { Ceph, RBD } from "../lab/ceph.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";

const REPEATS = 9;
/** The guest changes this many pieces of 64 KiB between two backups. */
const PIECES = 128;

/** Commands for disks on Ceph against the same work by rbd and virsh. Both sides start their programs. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("Ceph", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  const ceph = await Ceph.ofLab(lab.lab.record);
  await using cluster = await LabCluster.start(lab);
  const desk = await CephDesk.set(cluster, ceph), { cli } = desk, rows: BenchRow[] = [];
  await cli.host.install(`${ceph.directory}/keyring`, "/etc/ceph/keyring");
  await cli.must(
    `printf '[global]\\nmon host = ${ceph.monitor.hostname}:${ceph.monitor.port}\\n' > /etc/ceph/ceph.conf`,
  );
  const vm = await desk.create("web", "--linked --start");
  await cli.must(
    `virsh dumpxml --inactive ${vm} | sed '/<metadata>/,/<.metadata>/d; /<uuid>/d; s/${vm}/plain/; s/web/plain/' > plain.xml`,
  );
  const timed = async (line: string): Promise<number> =>
    Number(await cli.must(`a=$(date +%s%N); { ${line}; } > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  const compare = async (name: string, ours: string, theirs: string): Promise<void> => {
    const times: [number[], number[]] = [[], []];
    for (let n = 0; n < REPEATS; n++) {
      for (const [side, line] of [`virtx ${ours}`, theirs].entries()) {
        times[side]?.push(await timed(`n=${rows.length}-${n}; ${line}`));
      }
    }
    const [value = NaN, compared = NaN] = times.map((all) => all.sort((a, b) => a - b)[REPEATS >> 1]);
    rows.push(atMostTimes(2, `Ceph: ${name}`, "ms", value, "rbd and virsh", compared));
  };
  const create = `vm create -q --cpu-model maximum --memory 64MiB --name vm$n --disk ${RBD}/vm$n,size=100GiB`;
  const define = "sed s/plain/plain$n/ plain.xml | virsh define /dev/stdin";
  await compare("create a VM with 100 GiB", create, `rbd create vms/plain$n --size 100G && ${define}`);
  const clone = `rbd clone --rbd-default-clone-format 2 vms/${
    (await cli.must("rbd ls vms | grep ^_image")).trim()
  }@base vms/plain$n`;
  await compare(
    "linked clone",
    `${create} --image small --linked`,
    `${clone} && rbd resize vms/plain$n --size 100G && ${define}`,
  );
  await compare(
    "snapshot of a running VM",
    "snapshot create web s$n",
    "rbd snap create vms/web.disk0@plain$n",
  );

  await desk.io(1, vm, ["write -P 1 1M 63M"]);
  await cli.must("virtx vm backup web");
  await desk.io(1, vm, Array.from({ length: PIECES }, (_, n) => `write -P 2 ${1_024 + 448 * n}k 64k`));
  const readMiB = async (): Promise<number> => (await ceph.served()).bytes / 2 ** 20;
  const before = await readMiB();
  await cli.must("virtx vm backup web");
  return [
    ...rows,
    atMostTimes(
      1.2,
      "Ceph: an incremental backup reads",
      "MiB",
      await readMiB() - before,
      "what has changed",
      PIECES / 16,
    ),
  ];
};

export default bench;
