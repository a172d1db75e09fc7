// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { seededRandom } from "../../tests/support/virtual_time.ts";
import type { BenchRow } from "./row.ts";
import { backupBench, type BackupLab, DATA_MIB, scatteredBlocks } from "./support/backup_lab.ts";
import { type Cost, costRows, measureCost } from "./support/costs.ts";

const ROUNDS = 5;

export default backupBench("backups of a stopped VM", { pools: [] }, stoppedRows);

/** Each round makes a full backup, changes 1.5 % of the disk, and makes an increment. */
async function stoppedRows({ sh }: BackupLab): Promise<readonly BenchRow[]> {
  const timed = (line: string): Promise<Cost> => measureCost(sh, line);
  const fulls: Cost[] = [];
  const increments: Cost[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    // With no backup to build on, this one is full, and begins the bitmap.
    fulls.push(await timed("virtx vm backup large --incremental"));
    const writes = scatteredBlocks(DATA_MIB, seededRandom(round))
      .map((block) => `write -q -P ${round} ${64 * block}k 64k`);
    await sh(`qemu-io -t writeback large.qcow2 <<< '${writes.join("\n")}'`);
    increments.push(await timed("virtx vm backup large --incremental"));
    const newest = "$(ls -d /vms/ds/.virtxd/backups/*/*/ | tail -n 1)disk0.qcow2";
    assert.match(await sh(`qemu-img info ${newest}`), /backing file/);
    if (round === ROUNDS) await sh(`qemu-img compare large.qcow2 ${newest}`);
    await sh("virtx backup delete large --all --yes");
  }
  return costRows(
    0.2,
    `increment of a stopped VM with ${DATA_MIB} MiB`,
    increments,
    "its full backup",
    fulls,
  );
}
