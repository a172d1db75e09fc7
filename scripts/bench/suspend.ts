// SPDX-License-Identifier: GPL-2.0-or-later
import { awaitedLater } from "../../lib/std/background.ts";
import { TwoSites } from "../../tests/lab/support/two_sites.ts";
import { atMostTimes, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const MEMORY_MIB = 576;
const FILLED_MIB = 512;
/** Above what the firmware uses. */
const FILL_FROM = "0x2000000";
const ROUNDS = 3;
const NBD_PORT = 10_809;

/** The pause of a guest in `vm switchover --suspend`, against virsh and a copy over NBD with TLS. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("suspend", "a lab needs root");
    return [];
  }
  await using sites = await TwoSites.up();
  const key = `qemu:${crypto.randomUUID().replaceAll("-", "")}`;
  for (const [n, remote] of [[1, "b"], [2, "a"]] as const) {
    await sites.desk(n).must(`echo ${key} > keys.psk; virtx remote update ${remote} --accept-memory yes`);
  }
  const first = sites.desk(1);
  const flags = `--memory ${MEMORY_MIB}MiB --disk size=2MiB --start -q`;
  const uuid = (await first.must(`virtx vm create --name web ${flags}`)).trim();
  await first.must("virtx vm replicate web --to b --every 1d && virtx replica sync web");
  await fillMemory(sites, uuid);

  const ours: number[] = [];
  const byHand: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const from = 1 + round % 2;
    const to = 3 - from;
    const copy = () => moveByHand(sites, uuid, from, to);
    const switchOver = () => sites.desk(from).must("virtx vm switchover web --suspend --yes");
    byHand.push(await pauseDuring(sites, uuid, copy));
    ours.push(await pauseDuring(sites, uuid, switchOver));
  }
  const name = `pause of a guest with ${FILLED_MIB} MiB in use`;
  return [atMostTimes(1.5, name, "ms", percentile(ours, 0.5), "by hand", percentile(byHand, 0.5))];
};

/** The guest has no OS, and QEMU skips pages of zeros. */
async function fillMemory(sites: TwoSites, uuid: string): Promise<void> {
  const desk = sites.desk(1);
  const mapping = await desk.must(`virsh qemu-monitor-command ${uuid} --hmp 'gpa2hva ${FILL_FROM}'`);
  const address = BigInt(/is (0x[0-9a-f]+)/.exec(mapping)?.[1] ?? "");
  const memory = `/proc/$(cat /run/libvirt/qemu/${uuid}.pid)/mem`;
  const range = `bs=1M count=${FILLED_MIB} seek=${address} oflag=seek_bytes`;
  await desk.must(`dd if=/dev/urandom of=${memory} ${range} iflag=fullblock conv=notrunc`);
}

/** The time from the guest's first pause to its last resume on either host, by libvirt's events. */
async function pauseDuring(sites: TwoSites, uuid: string, move: () => Promise<unknown>): Promise<number> {
  const desks = [sites.desk(1), sites.desk(2)];
  const watch = "virsh event --loop --timestamp --event lifecycle --timeout 600";
  for (const desk of desks) await desk.must(`stdbuf -oL ${watch} > events 2>&1 & echo $! > watcher; sleep 1`);
  await move();
  const logs = await Promise.all(desks.map((desk) => desk.must("sleep 1; kill $(cat watcher); cat events")));
  const events = logs.join("\n").split("\n").filter((line) => line.includes(uuid));
  const timesOf = (kind: string): number[] =>
    events.filter((line) => line.includes(`: ${kind} `)).map((line) => Date.parse(line.split(": ")[0] ?? ""));
  const ended = Math.min(...timesOf("Stopped"));
  // The cycle before a switchover may pause the guest for a moment too.
  const paused = Math.max(...timesOf("Suspended").filter((time) => time <= ended));
  return Math.max(...timesOf("Resumed")) - paused;
}

/** Only the source has the disks, so the guest resumes there, after its memory has gone to the other host. */
async function moveByHand(sites: TwoSites, uuid: string, from: number, to: number): Promise<void> {
  const source = sites.desk(from);
  const target = sites.desk(to);
  const file = "/vms/ds/memory.save";
  const { address } = target.host;
  const keys = (end: string): string => `--object tls-creds-psk,id=tls,dir=$PWD,endpoint=${end}`;
  await target.must(`truncate -s ${2 * MEMORY_MIB}M ${file}`);
  const served = awaitedLater(
    target.must(`qemu-nbd -f raw -b ${address} -p ${NBD_PORT} ${keys("server")} --tls-creds tls ${file}`),
  );
  await target.shows(`ss -Hltn sport = ${NBD_PORT}`, /LISTEN/);
  const nbd = `driver=nbd,host=${address},port=${NBD_PORT},tls-creds=tls`;
  const send = `qemu-img convert -f raw -n -t writeback ${keys("client")} --target-image-opts ${file} ${nbd}`;
  await source.must(`virsh save ${uuid} ${file} && ${send} && virsh restore ${file}`);
  await served;
  for (const desk of [source, target]) await desk.must(`rm ${file}`);
}

export default bench;
