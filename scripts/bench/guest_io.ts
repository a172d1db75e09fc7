// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";

const MOST = 1.1;
const READS = 40_000, ROUNDS = 31, WRITES = 2_000, BLOCK = 4_096;

/**
 * `qemu-img bench` on the files and with the driver options that virtxd gives a VM, against the options of
 * Proxmox VE and Incus.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("guest I/O", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  /** Creates a VM, and returns the arguments that open its disk as QEMU would. */
  const diskOf = async (name: string, flags: string, then = "true"): Promise<string> => {
    const uuid = await desk.must(
      `virtx vm create --cpu-model maximum --memory 64MiB -q --name ${name} ${flags}`,
    );
    const xml = await desk.must(`${then} > /dev/null && virsh dumpxml ${uuid}`);
    const value = (key: string) => new RegExp(`<(?:driver|source)[^>]* ${key}='([^']+)'`).exec(xml)?.[1];
    return `-t ${value("cache")} -i ${value("io") ?? "threads"} ${value("file")}`;
  };
  const cpuPerRead = async (disk: string): Promise<number> => {
    const times = await desk.must(
      `TIMEFORMAT='%U %S'; { time qemu-img bench -c ${READS} -s ${BLOCK} ${disk} > /dev/null; } 2>&1`,
    );
    return times.split(" ").reduce((sum, seconds) => sum + Number(seconds), 0) * 1e6 / READS;
  };
  /** Scattered first writes. A shell's counters include its ended children. */
  const amplification = async (disk: string): Promise<number> =>
    Number(
      await desk.must(
        `qemu-img bench -w --pattern 7 -c ${WRITES} -s ${BLOCK} -S 128k ${disk} > /dev/null && ` +
          `{ awk '/^write_bytes/ { print $2 }' /proc/$$/io; du -B1 ${
            disk.split(" ").at(-1)
          } | cut -f1; } | sort -n | tail -1`,
      ),
    ) / (WRITES * BLOCK);

  await desk.must(
    "cd /vms/ds && head -c 256M /dev/urandom > data.raw && virtx image add base /vms/ds/data.raw && " +
      "qemu-img convert -O qcow2 -o preallocation=metadata data.raw peer.qcow2 && " +
      "qemu-img create -f qcow2 -o preallocation=metadata peer-thin.qcow2 256M && " +
      "qemu-img create -f qcow2 -o extended_l2=on,cluster_size=128k -F qcow2 -b peer.qcow2 peer-top.qcow2 && sync",
  );
  const aio = (await desk.sh("qemu-img bench -c 1 -i io_uring /vms/ds/peer.qcow2")).code
    ? "native"
    : "io_uring";
  const peer = (name: string): string => `-t none -i ${aio} /vms/ds/${name}.qcow2`;
  const full = await diskOf("full", "--image base");
  const pairs: BenchRow[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const ours = await cpuPerRead(full), theirs = await cpuPerRead(peer("peer"));
    pairs.push(atMostTimes(MOST, "CPU per 4 KiB read", "µs", ours, `${aio}, as Proxmox and Incus`, theirs));
  }
  const rows = pairs.sort((a, b) => Number(a.ratio) - Number(b.ratio)).splice(ROUNDS >> 1, 1);
  const [thin, overlay] = [await amplification(peer("peer-thin")), await amplification(peer("peer-top"))];
  for (
    const [name, disk, peers] of [
      ["thin disk", await diskOf("thin", "--disk size=256MiB"), thin],
      ["linked clone", await diskOf("linked", "--image base --linked"), overlay],
      ["snapshot", await diskOf("layered", "--image base", "virtx snapshot create layered a"), overlay],
    ] as const
  ) {
    const value = await amplification(disk);
    rows.push(atMostTimes(MOST, `write amplification: ${name}`, "×", value, "Proxmox's options", peers));
  }
  return rows;
};
export default bench;
