// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { proxmoxConf } from "../../tests/support/imports/originals.ts";
import { atMostTimes, type Bench, type BenchRow, withFloor } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";

const MOST_RATIO = 3;
/** QEMU's CPU time for the same stream job varies by a third on a busy machine. */
const FLOOR_MARGIN = 1.5;
const TIMEOUT_MS = 600_000;
const VM = "--cpu-model maximum --host virt1";
const WAIT = "for id in $(virtx operation list --state running -o name); do virtx operation wait $id; done";

/** Each job leaves a running VM named `copy`. Its CPU time includes the start of that VM. */
const JOBS = {
  "live restore": "virtx backup restore db --name copy --live",
  "live import": `virtx vm import-ova /vms/ds/old/100.conf --live --net bridge=br0 ${VM}`,
  "live move": "virtx vm start copy; virtx vm move-disk copy /vms/ds/plain.qcow2 /vms/ds/moved.qcow2",
} as const;

interface Cost {
  readonly ms: number;
  readonly mib: number;
  /** The CPU time of QEMU's stream job alone, if the job has one. */
  readonly streamMs: number | undefined;
}

/** What the holes of a disk with 4 MiB of data cost: the CPU time of QEMU and virtxd, and the new file. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("holes", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const sh = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await desk.sh(`set -e; ${script}`, TIMEOUT_MS);
    if (code !== 0) throw new Error(`${script}: ${stderr}${stdout}`);
    return stdout.trim();
  };
  const daemonMs = (): number => cpuMs(`/proc/${cluster.daemon(1).process.pid}`);

  const domain = "$(virtx vm get copy --state -o 'template={uuid}')";
  const qemuMs = async (): Promise<number> => {
    const pid = `$(cat /run/libvirt/qemu/$(virsh domname ${domain}).pid)`;
    return 10 * Number(await sh(`awk '{ print $14 + $15 }' /proc/${pid}/stat`));
  };

  /**
   * The CPU time of QEMU's stream job when it has nothing to copy. It steps through the disk 512 KiB at a
   * time, whatever the overlay and the base have, and nothing else lets a guest drop a backing file. That
   * makes the floor of restores and imports. It depends on the disk's bus and I/O thread, so it is measured
   * in the VM that the job has left.
   */
  const bareStreamMs = async (): Promise<number> => {
    const [target, base] = (await sh(`virsh -q domblklist ${domain} | grep 'qcow2$'`)).split(/\s+/);
    await sh(`for layer in lower upper; do
        virsh snapshot-create-as ${domain} --disk-only --no-metadata --diskspec ${target},file=/vms/ds/$layer.qcow2
      done`);
    const before = await qemuMs();
    await sh(`virsh blockpull ${domain} ${target} --base ${base} --wait`);
    return await qemuMs() - before;
  };

  const measure = async (gib: number): Promise<Map<string, Cost>> => {
    await sh(`mkdir /vms/ds/old; cd /vms/ds; raw=old/vm-100-disk-0.raw; truncate -s ${gib}G $raw
      qemu-io -f raw -c 'write 1M 2M' -c 'write ${1_024 * gib - 2}M 2M' $raw
      echo '${proxmoxConf("copy", ["local:100/vm-100-disk-0.raw"])}' > old/100.conf
      for name in db plain; do qemu-img convert -O qcow2 $raw $name.qcow2; done
      virtx vm create --name db --memory 64MiB ${VM} --disk /vms/ds/db.qcow2,man=managed; virtx vm backup db`);
    const costs = new Map<string, Cost>();
    for (const [job, line] of Object.entries(JOBS)) {
      if (job === "live move") {
        await sh(`virtx vm create --name copy --memory 64MiB ${VM} --disk /vms/ds/plain.qcow2,man=managed`);
      }
      const before = daemonMs();
      await sh(`${line}; ${WAIT}`);
      const virtxdMs = daemonMs() - before;
      const mib = await sh(`du -m $(virsh -q domblklist ${domain} | grep -o '/vms/.*qcow2') | cut -f1`);
      const ms = virtxdMs + await qemuMs();
      const streamMs = job === "live move" ? undefined : await bareStreamMs();
      costs.set(job, { ms, mib: Number(mib), streamMs });
      await sh(`virtx vm kill copy --yes; virtx vm delete copy --storage --now --yes
        rm -f /vms/ds/lower.qcow2 /vms/ds/upper.qcow2`);
    }
    await sh(
      "virtx backup delete db --all --yes; virtx vm delete db --storage --now --yes; rm -r /vms/ds/old",
    );
    return costs;
  };

  await measure(1); // the daemon loads its code
  const small = await measure(1);
  const large = await measure(256);
  const cpuRow = (job: string, { ms, streamMs }: Cost): BenchRow => {
    const smallMs = small.get(job)?.ms ?? NaN;
    const row = atMostTimes(MOST_RATIO, `CPU time of a ${job}, 256 GiB`, "ms", ms, "1 GiB", smallMs);
    return streamMs === undefined ? row : withFloor(row, smallMs + streamMs, FLOOR_MARGIN);
  };
  return [...large].flatMap(([job, cost]): BenchRow[] => [
    cpuRow(job, cost),
    {
      name: `file after a ${job}, 256 GiB`,
      value: cost.mib,
      unit: "MiB",
      comparedTo: "1 GiB",
      comparedValue: small.get(job)?.mib ?? NaN,
    },
  ]);
};

export default bench;
