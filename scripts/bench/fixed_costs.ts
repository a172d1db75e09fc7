// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { untilJoined } from "../../tests/lab/support/leased_lab.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { TempDir } from "../../tests/support/temp_dir.ts";
import { until } from "../lab/until.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB --host virt1 -q --name";

/** Operations that move no data, beside virsh and qemu-img, and a secured host at rest. See also disks.ts. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("fixed costs", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 2, watchdog: true });
  await using cluster = await LabCluster.start(lab, { args: ["--lease-io-timeout", "2"] });
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster), rows: BenchRow[] = [];
  const timed = async (line: string) =>
    Number(await desk.must(`a=$(date +%s%N); { ${line}; } > /dev/null && echo $(($(date +%s%N) - a))`)) / 1e6;
  const compare = async (most: number, name: string, ours: string, theirs: string) =>
    rows.push(atMostTimes(most, name, "ms", await timed(ours), "qemu-img and virsh", await timed(theirs)));

  const uuid = (await desk.must(`${CREATE} ours --disk /vms/ds/ours.qcow2,size=1GiB`)).trim();
  await desk.must(
    `virsh dumpxml ${uuid} | sed '/<metadata>/,/<.metadata>/d; /<lease>/,/<.lease>/d; /<uuid>/d; /<genid>/d; ` +
      `s/<name>.*</<name>ours</; s/${uuid}/ours/' > model.xml`,
  );
  const define = (name: string) =>
    `qemu-img create -f qcow2 /vms/ds/${name}.qcow2 1G && sed s/ours/${name}/ model.xml > ${name}.xml && virsh define ${name}.xml`;
  await desk.must(define("plain"));
  await compare(1.2, "start", "virtx vm start ours", "virsh start plain");
  const [take, drop] = ["virtx snapshot create ours a", "virtx snapshot delete ours a --yes"];
  await desk.must(`${take} && virsh snapshot-create-as plain a --disk-only --no-metadata`);
  await compare(
    3,
    "snapshot delete",
    drop,
    "virsh blockcommit plain vda --active --pivot && rm /vms/ds/plain.a",
  );

  await desk.must(take);
  const events = await desk.must(
    `stdbuf -oL virsh event ${uuid} --event lifecycle --loop --timestamp & sleep 2; ${drop} > /dev/null; sleep 1; kill $!`,
  );
  const at = (event: string) => Date.parse(new RegExp(`^(.*?): .*${event}`, "m").exec(events)?.[1] ?? "");
  rows.push(atMost("snapshot delete, guest paused", at("Resumed") - at("Suspended"), "ms", 100));
  await desk.must(`${take} && sleep 1`);
  const fsyncs = await count(cluster, 1, "fsync", "/vms/", () => desk.must(`${drop} && sleep 1`));
  rows.push(atMost("snapshot delete, fsyncs", fsyncs, "fsyncs", 12));

  const thirty = (line: string) => `seq 30 | xargs -P 30 -I @ sh -c '${line}'`;
  await compare(
    1.5,
    "30 creates at once",
    thirty(`${CREATE} many@ --disk size=1GiB`),
    thirty(define("plain@")),
  );
  await desk.must("virtx ha enable $(seq -f many%g 30)");
  await delay(60_000);
  const opens = await count(cluster, 2, "openat", "/vms/.virtxd/ha", () => delay(60_000));
  return [
    ...rows,
    atMost("idle minute beside 30 HA VMs of another host", opens, "opens", 300),
    atMost(
      "anonymous memory of a secured host at rest",
      await residentMiB(cluster.daemon(2).process.pid, "RssAnon"),
      "MiB",
      50,
    ),
  ];
};
export default bench;

/** How often a host's daemon makes a system call below a directory during some work. */
async function count(
  cluster: LabCluster,
  host: number,
  call: string,
  below: string,
  work: () => Promise<unknown>,
): Promise<number> {
  await using dir = await TempDir.create();
  const pid = String(cluster.daemon(host).process.pid), log = dir.at("strace");
  {
    await using _strace = new Deno.Command("strace", {
      args: ["-f", "-qq", "-y", "-e", `trace=${call}`, "-o", log, "-p", pid],
    }).spawn();
    const isTraced = async () => /TracerPid:\s+[1-9]/.test(await Deno.readTextFile(`/proc/${pid}/status`));
    await until("strace to attach", async () => await isTraced() || undefined, 20_000);
    await work();
  }
  return (await Deno.readTextFile(log)).split("\n").filter((line) =>
    line.includes(`${call}(`) && line.includes(below)
  ).length;
}
