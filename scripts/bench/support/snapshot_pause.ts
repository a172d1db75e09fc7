// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../../tests/lab/support/cli_host.ts";
import { percentile } from "./stall.ts";

const ROUNDS = 5;

/** The median pause of a running guest whose only snapshot is deleted, by QEMU's own timestamps. */
export async function snapshotPauseMs(desk: CliHost, uuid: string): Promise<number> {
  const events = await desk.must(
    `set -e; stdbuf -oL virsh qemu-monitor-event --domain ${uuid} --loop & trap "kill $!" EXIT
    sleep 2; for n in $(seq ${ROUNDS}); do virtx snapshot create ${uuid} a; virtx snapshot delete ${uuid} a --yes; done >&2; sleep 1`,
  );
  const pauses = Array.from(
    events.matchAll(/STOP at ([\d.]+)[^]*?RESUME at ([\d.]+)/g),
    ([, from, to]) => 1_000 * (Number(to) - Number(from)),
  );
  if (pauses.length !== ROUNDS) throw new Error(`expected ${ROUNDS} pauses in: ${events}`);
  return percentile(pauses, 0.5);
}
