// SPDX-License-Identifier: GPL-2.0-or-later
/** The time from `backup restore --live` to a running guest, in turns with a plain start. */
import { print } from "../progress.ts";
import { atMostTimes } from "./row.ts";
import { backupBench, VM_MIB } from "./support/backup_lab.ts";
import { inTurns, shellJobs, type TimedJobs } from "./support/turns.ts";

const ROUNDS = 5;
const MOST_RATIO = 3;

export default backupBench("live restores", { pools: [] }, async ({ sh }) => {
  for (const vm of Object.keys(VM_MIB)) await sh(`virtx vm backup ${vm}`);
  const jobs = (side: string, command: (vm: string) => string, cleanUp: string): TimedJobs => {
    const lines = Object.entries(VM_MIB).map(([vm, mib]) => [`live restore of ${mib} MiB`, command(vm)]);
    return printing(
      side,
      shellJobs((line) => sh(`${line} || exit; { ${cleanUp}; } > /dev/null`), Object.fromEntries(lines)),
    );
  };
  const rows = await inTurns(
    ROUNDS,
    jobs(
      "restore",
      (vm) => `virtx backup restore ${vm} --name copy --live`,
      "virtx vm kill copy --yes; virtx vm delete copy --storage --now --yes",
    ),
    "vm start",
    jobs("vm start", () => "virtx vm start small", "virtx vm kill small --yes"),
  );
  const [small = NaN, large = NaN] = rows.map(({ value }) => value);
  return [
    ...rows.map((row) => ({ ...row, target: `≤ ${MOST_RATIO} ×`, ok: Number(row.ratio) <= MOST_RATIO })),
    atMostTimes(1.2, "the larger live restore", "ms", large, "a tenth of the data", small),
  ];
});

function printing(side: string, jobs: TimedJobs): TimedJobs {
  return Object.fromEntries(
    Object.entries(jobs).map(([name, job]) => [name, async (round: number) => {
      const ms = await job(round);
      print(`${name}, round ${round}, ${side}: ${ms.toFixed()} ms\n`);
      return ms;
    }]),
  );
}
