// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_TIMING, untilWatching, worstFailover } from "../../tests/long/support/bmc_failover.ts";
import { HaLab } from "../../tests/long/support/ha_lab.ts";
import { fenceAll } from "../../tests/long/support/lab_bmc.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";

/** Failover with a Redfish BMC and default timeouts: from the fault to the first write of the new guest. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("failover with a BMC", "a lab needs root");
    return [];
  }
  await using ha = await HaLab.up({ hosts: 2, writers: [1], timing: DEFAULT_TIMING });
  await using held = new AsyncDisposableStack();
  await fenceAll(held, ha);
  const rows: BenchRow[] = [];
  for (const fault of ["hung", "dead"] as const) {
    await ha.heal();
    await untilWatching();
    rows.push(atMost(`failover of a ${fault} host with a BMC`, await worstFailover(ha, fault), "s", 30));
  }
  return rows;
};
export default bench;
