// SPDX-License-Identifier: GPL-2.0-or-later
import { awaitedLater } from "../../lib/std/background.ts";
import { delay } from "../../lib/std/delay.ts";
import { settlesWithin } from "../../lib/std/timeout.ts";
import { NumberingGuest } from "../../tests/lab/support/numbering_guest.ts";
import { TwoSites } from "../../tests/lab/support/two_sites.ts";
import { atMost, type Bench } from "./row.ts";

const DISK = "/vms/ds/db.qcow2";
/** At 1 MiB/s, their backup takes ten minutes. */
const DATA_MIB = 600;
const SAMPLE_MS = 1_000;

/** The greatest age of a writing guest's replica, from the start of a backup to the first cycle after it. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("the age of a replica", "a lab needs root");
    return [];
  }
  await using sites = await TwoSites.up();
  const desk = sites.desk(1);
  const vm = await NumberingGuest.create(desk, "db", { disk: DISK, sizeMiB: 8_192 });
  await desk.must(`qemu-io -t unsafe -c 'write -q -P 7 4G ${DATA_MIB}M' ${DISK}`);
  await vm.start();
  await desk.must(`set -e
    virtx vm replicate db --to b --every 30s
    virtx replica sync db
    virtx backup job set slow --vm db --pool /vms --schedule '0 0 29 2 *' --bandwidth 1MiB`);

  let oldestMs = 0;
  const sample = async (): Promise<number> => {
    const { synced = 0 } = await sites.replica(2, "db") ?? {};
    oldestMs = Math.max(oldestMs, Date.now() - synced);
    return synced;
  };
  const began = Date.now();
  const job = awaitedLater(desk.sh("virtx backup job run slow --wait", 3_600_000));
  while (!await settlesWithin(SAMPLE_MS, job)) await sample();
  const ended = Date.now();
  const { code, stderr } = await job;
  if (code !== 0) throw new Error(`the backup has failed: ${stderr}`);
  while (await sample() < ended && Date.now() < ended + 300_000) await delay(SAMPLE_MS);
  await vm.check();
  return [{
    ...atMost("age of a replica with --every 30s during a backup of 10 minutes", oldestMs / 1_000, "s", 90),
    comparedTo: "the backup",
    comparedValue: (ended - began) / 1_000,
  }];
};
export default bench;
