// SPDX-License-Identifier: GPL-2.0-or-later
import { COMPACT_LAYOUT, fileBytes } from "../../lib/features/history/model/history_file.ts";
import { HISTORY_RANGES } from "../../lib/model/history.ts";
import { HistoryHost } from "../../tests/support/history_host.ts";
import { pastHistory } from "../../tests/support/past_history.ts";
import { TempDir } from "../../tests/support/temp_dir.ts";
import { atMost, type Bench, type BenchRow, medianRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { startSlowHost } from "./support/slow_host.ts";

const VMS = 100;
const MINUTES = 30;
const ROUNDS = 9;

/** What 100 VMs write, and how long a chart takes on a model of NFS with 0.5 ms per request. */
const bench: Bench = async ({ skip }) => {
  const rows = await writes();
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("the time for a chart", "it needs root, and deno task build first");
    return rows;
  }
  await using host = await startSlowHost(0.5);
  const vm = (await host.virtx("vm create --name web --memory 64MiB --disk size=1MiB -q")).trim();
  await Deno.mkdir(`${host.exported}/.virtxd/history`, { recursive: true });
  await Deno.writeFile(
    `${host.exported}/.virtxd/history/vm.${vm}`,
    pastHistory(366, (ago) => [ago, 1, 2, 3, 4, 5]),
  );
  for (const range of HISTORY_RANGES) {
    const rounds: BenchRow[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const began = performance.now();
      await host.virtx(`vm history web --range ${range} -o json`);
      rounds.push(atMost(`history: a chart of one ${range}`, performance.now() - began, "ms", 100));
    }
    rows.push(medianRow(rounds));
  }
  return rows;
};
export default bench;

/** Half an hour on a simulated clock, with real files. */
async function writes(): Promise<BenchRow[]> {
  await using root = await TempDir.create();
  const host = new HistoryHost(root.path, { now: Date.UTC(2026, 0, 1, 12) });
  const keys = ["host.a", "cluster", "pool.a", ...Array.from({ length: VMS }, (_, n) => `vm.${n}`)];
  await host.run(MINUTES / 2, keys);
  const created = host.writes.length;
  await host.run(MINUTES / 2, keys);
  const bytes = host.writes.slice(created).reduce((sum, write) => sum + write.bytes, 0);
  return [
    atMost("history: size per VM", (fileBytes() + fileBytes(COMPACT_LAYOUT)) / 1_000, "kB", 200),
    atMost(`history: writes in the busiest minute, ${VMS} VMs`, host.busiestMinute, "writes", 20),
    { name: `history: bytes written per minute, ${VMS} VMs`, value: bytes / (MINUTES / 2), unit: "B" },
  ];
}
