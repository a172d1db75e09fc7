// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "../../posix/errno.ts";
import { Libc } from "../../posix/libc.ts";
import { SIGKILL, SIGTERM } from "../../posix/symbols.ts";
import { delay } from "../../std/delay.ts";

/** How often to look whether a process has ended. */
const LOOK_MS = 100;

/** In /proc/PID/status: it is a QEMU, not another process that has reused the pid. */
const QEMU = /^Name:\s+qemu/;
/**
 * The process has ended, and only its entry is left. If it has further threads, these still wait for a disk
 * or a network storage.
 */
const ENDED = /^State:\s+[XZ] [^]*^Threads:\s+1$/m;

/** A process as the kernel shows it. */
export interface ProcessStatus {
  readonly pid: number;
  /** The text of /proc/PID/status. */
  readonly status: string;
}

/**
 * The process whose pid is in a file, or undefined if there is none. Only the kernel is asked. It answers at
 * once, even if the process waits for a storage that hangs.
 * @throws PosixError if the kernel cannot tell
 */
export function processOf(libc: Libc, pidFile: string): ProcessStatus | undefined {
  const pid = Number(readIfAny(libc, pidFile));
  const status = pid > 0 ? statusOf(libc, pid) : undefined;
  return status === undefined ? undefined : { pid, status };
}

/** The process that runs a domain. */
export interface Qemu {
  readonly pid: number;
  /** The UUID of the domain. It is among the arguments of the process. */
  readonly uuid: string;
}

/** The QEMU of a domain that has this pid file, or undefined if none runs, or if the kernel cannot tell. */
export function findQemu(pidFile: string, uuid: string): Qemu | undefined {
  using libc = Libc.open();
  try {
    const pid = processOf(libc, pidFile)?.pid;
    return pid !== undefined && runs(libc, { pid, uuid }) ? { pid, uuid } : undefined;
  } catch (error) {
    if (error instanceof PosixError) return undefined;
    throw error;
  }
}

/**
 * Ends a QEMU as libvirt does: by SIGTERM, and after `patienceMs` by SIGKILL. This is for when libvirt does
 * not get to it, or is away. It occupies no thread.
 * @param signal stops this. The QEMU may have been told to end by then
 * @returns whether it has ended. After SIGKILL it has half of `patienceMs` for that. A QEMU that waits for
 * its storage only ends when the storage answers
 * @throws PosixError EPERM; EMFILE and others if the kernel cannot tell whether it has ended
 */
export async function endQemu(qemu: Qemu, patienceMs: number, signal: AbortSignal): Promise<boolean> {
  using libc = Libc.open();
  for (const [way, ms] of [[SIGTERM, patienceMs], [SIGKILL, patienceMs / 2]] as const) {
    if (!runs(libc, qemu) || !libc.kill(qemu.pid, way)) return true;
    for (const end = performance.now() + ms; performance.now() < end;) {
      await delay(Math.min(LOOK_MS, patienceMs), signal);
      if (!runs(libc, qemu)) return true;
    }
  }
  return false;
}

/** False also if another process has reused its pid, such as the QEMU of another domain. */
function runs(libc: Libc, { pid, uuid }: Qemu): boolean {
  const status = statusOf(libc, pid) ?? "";
  if (!QEMU.test(status) || ENDED.test(status)) return false;
  const args = readIfAny(libc, `/proc/${pid}/cmdline`);
  return args === "" || args?.includes(`\0-uuid\0${uuid}\0`) === true; // a process that is ending has none
}

function statusOf(libc: Libc, pid: number): string | undefined {
  return readIfAny(libc, `/proc/${pid}/status`);
}

/**
 * Undefined also if the process ends while it is read. Other failures, such as a lack of descriptors, are
 * thrown. They say nothing about the process, and a guest that counts as ended could be started a second
 * time.
 */
function readIfAny(libc: Libc, path: string): string | undefined {
  try {
    return libc.readKernelFile(path);
  } catch (error) {
    if (error instanceof PosixError && ["ENOENT", "ESRCH"].includes(error.errno)) return undefined;
    throw error;
  }
}
