// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { pacedScan } from "../../../lib/daemon/paced_scan.ts";

Deno.test("a scan of many VMs slows down at rest, but not after a change or while it is urgent", async () => {
  for (const [vms, atRest] of [[10, 40], [100, 10], [500, 2], [10_000, 2]] as const) {
    const monitor = { revision: 0, domains: () => Array(vms) };
    let scans = 0;
    let isUrgent = false;
    const task = pacedScan(monitor, 15_000, () => Promise.resolve(void scans++), () => isUrgent);
    const scansIn = async (periods: number): Promise<number> => {
      scans = 0;
      for (let period = 0; period < periods; period++) await task();
      return scans;
    };
    assert.deepEqual([await scansIn(8), await scansIn(40)], [8, atRest]);
    monitor.revision++;
    assert.equal(await scansIn(8), 8);
    isUrgent = true;
    assert.equal(await scansIn(5), 5);
  }
});
