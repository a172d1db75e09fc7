// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../../tests/lab/support/cli_host.ts";
import { percentile } from "./stall.ts";

const ROUNDS = 5;

/**
 * The pauses of a guest while a shell line runs, in milliseconds by QEMU's own timestamps. The line can read
 * QEMU's events so far in the file `events`.
 */
export async function pausesDuring(desk: CliHost, uuid: string, line: string): Promise<readonly number[]> {
  const events = await desk.must(
    `set -e; stdbuf -oL virsh qemu-monitor-event --domain ${uuid} --loop > events & trap "kill $!" EXIT
    sleep 2; { ${line}; } >&2; sleep 1; cat events`,
  );
  return Array.from(
    events.matchAll(/STOP at ([\d.]+)[^]*?RESUME at ([\d.]+)/g),
    ([, from, to]) => 1_000 * (Number(to) - Number(from)),
  );
}

/** The median pause of a running guest at the switch, when its only snapshot is deleted. */
export async function snapshotPauseMs(desk: CliHost, uuid: string): Promise<number> {
  const pauses: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const line = `virtx snapshot create ${uuid} a; virtx snapshot delete ${uuid} a --yes`;
    const pause = (await pausesDuring(desk, uuid, line)).at(-1);
    if (pause === undefined) throw new Error("the guest was not paused");
    pauses.push(pause);
  }
  return percentile(pauses, 0.5);
}
