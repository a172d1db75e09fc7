// SPDX-License-Identifier: GPL-2.0-or-later
import { Libc } from "../../posix/libc.ts";
import { delay } from "../../std/delay.ts";
import { processOf } from "./qemu_process.ts";

/** A healthy QEMU sometimes waits for a disk, but no single wait takes this long. */
const STANDSTILL_MS = 500;
/**
 * In /proc/PID/status, which describes the thread that answers libvirt: it is stopped (T, t), or waits for a
 * disk or a network storage (D). The number of its context switches identifies the wait.
 */
const STANDING = /^State:\s+[DTt] [^]*^voluntary_ctxt_switches:\s+(\d+)$/m;

/**
 * Whether a QEMU stands still, so that libvirt would wait for it in vain. The kernel tells that, and nobody
 * else is asked. A QEMU can also hang in ways that do not show here, such as a deadlock.
 * @param pidFile contains the pid of the process. It only exists while the domain runs
 */
export async function standsStill(pidFile: string): Promise<boolean> {
  using libc = Libc.open();
  const before = currentWait(libc, pidFile);
  if (before === undefined) return false;
  await delay(STANDSTILL_MS);
  return currentWait(libc, pidFile) === before;
}

/** Identifies the wait of a process that cannot do anything now. Undefined if it can, or has ended. */
function currentWait(libc: Libc, pidFile: string): string | undefined {
  return STANDING.exec(processOf(libc, pidFile)?.status ?? "")?.[1];
}
