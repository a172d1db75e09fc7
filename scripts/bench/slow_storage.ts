// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { cheapest, type Cost, type SlowHost, startSlowHost } from "./support/slow_host.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 5;
/** With a shorter delay, a request may be answered before its neighbour's thread has had a CPU. */
const COUNTING_DELAY_MS = 8;
const OTHER_VMS = 20;
/** Two rounds of the daemon, after which its index has new VMs. */
const INDEXED_MS = 35_000;
const CREATE = "vm create --memory 64MiB --name";
const COMMANDS: Readonly<Record<string, string>> = {
  "create": `${CREATE} @ --disk size=1MiB`,
  "resize": "vm update @ --disk /vms/ds/@/disk0.qcow2,size=2MiB",
  "snapshot": "snapshot create @ s",
  "snapshot delete": "snapshot delete @ s --yes",
};
const SEARCHES: Readonly<Record<string, string>> = {
  "attach": "vm update @ --disk path=/vms/ds/@.raw",
  "delete with disks": "vm delete @ --storage --yes",
};

/** Everyday commands on a model of NFS with 0.5 and 2 ms per request. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("slow storage", "it needs root, and deno task build first");
    return [];
  }
  const rows: BenchRow[] = [];
  for (const delayMs of [0.5, 2]) {
    await using host = await startSlowHost(delayMs);
    const alone = await measure(host, "alone");
    for (const [what, costs] of alone) {
      rows.push({
        name: `${what} at ${delayMs} ms`,
        value: percentile(costs.map(({ ms }) => ms), 0.5),
        unit: "ms",
      });
    }
    if (delayMs < 2) continue;
    for (let n = 0; n < OTHER_VMS; n++) await host.virtx(`${CREATE} other${n} --disk size=1MiB`);
    await delay(INDEXED_MS);
    const beside = await measure(host, "beside");
    for (const what of Object.keys(SEARCHES)) {
      const theirs = cheapest(beside.get(what) ?? []).requests.filter((line) => line.includes("/ds/other"));
      const depths = new Set(theirs.map((line) => parseInt(line)));
      rows.push(
        atMost(`${what}, per other VM`, theirs.length / OTHER_VMS, "requests", 4),
        atMost(`${what}, per other VM in sequence`, depths.size / OTHER_VMS, "requests", 1),
      );
    }
  }
  return [...rows, ...await countRequests()];
};
export default bench;

async function countRequests(): Promise<readonly BenchRow[]> {
  await using host = await startSlowHost(COUNTING_DELAY_MS);
  return [...await measure(host, "counted", COMMANDS)].flatMap(([what, costs]) => {
    const { requests } = cheapest(costs);
    const inSequence = Math.min(...costs.map((cost) => cost.inSequence));
    return [
      atMost(`${what}, in sequence`, inSequence, "requests", 100),
      { name: `${what}, all`, value: requests.length, unit: "requests" },
      { name: `${what}, changes`, value: requests.filter(isChange).length, unit: "requests" },
    ];
  });
}

async function measure(
  host: SlowHost,
  prefix: string,
  lines: Readonly<Record<string, string>> = { ...COMMANDS, ...SEARCHES },
): Promise<ReadonlyMap<string, readonly Cost[]>> {
  const costs = new Map<string, readonly Cost[]>();
  for (let round = 0; round < ROUNDS; round++) {
    await Deno.writeFile(`${host.exported}/ds/${prefix}${round}.raw`, new Uint8Array(1 << 20));
    for (const [what, line] of Object.entries(lines)) {
      costs.set(what, [...costs.get(what) ?? [], await host.cost(line.replaceAll("@", prefix + round))]);
    }
  }
  return costs;
}

/** No cache could spare these. */
function isChange(request: string): boolean {
  return / (CREATE|WRITE|FSYNC|SETATTR|MKDIR|RMDIR|LINK|UNLINK|RENAME) /.test(request);
}
