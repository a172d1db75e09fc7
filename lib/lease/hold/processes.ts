// SPDX-License-Identifier: GPL-2.0-or-later
/** What the kernel and libvirt's files say of guests. libvirt itself may be waiting for the storage. */
import { errnoCode } from "../../posix/errno.ts";
import type { Libc } from "../../posix/libc.ts";
import type { ProcessId } from "./hold_files.ts";

const LIBVIRT_STATUS_DIRECTORY = "/run/libvirt/qemu";

/** The places of fields behind the name in /proc/PID/stat: proc_pid_stat(5). */
const STAT = { state: 0, threads: 17, startedAt: 19 } as const;

/** Undefined if it has exited. A zombie with further threads has not: these still wait for the storage. */
export function processId(libc: Pick<Libc, "readKernelFile">, pid: number): ProcessId | undefined {
  try {
    const text = libc.readKernelFile(`/proc/${pid}/stat`);
    const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
    const hasExited = /[XZ]/.test(fields[STAT.state] ?? "") && fields[STAT.threads] === "1";
    return hasExited ? undefined : { pid, startedAt: fields[STAT.startedAt] ?? "" };
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes(errnoCode(error) ?? "")) return undefined;
    throw error;
  }
}

export function isAlive(libc: Pick<Libc, "readKernelFile">, { pid, startedAt }: ProcessId): boolean {
  return processId(libc, pid)?.startedAt === startedAt;
}

/** A guest as libvirt has last noted it. */
export interface GuestStatus {
  readonly vm: string;
  readonly pid: number;
  readonly statusFile: string;
  /** Such as `running` or `paused`. */
  readonly state: string;
  readonly isMigrating: boolean;
}

/** Undefined if the guest is gone. */
export function guestStatus(statusFile: string): GuestStatus | undefined {
  let xml: string;
  try {
    xml = Deno.readTextFileSync(statusFile);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
  const [, state, pid] = /<domstatus state='(\w+)'[^>]* pid='(\d+)'/.exec(xml) ?? [];
  const [, vm] = /<uuid>([^<]+)</.exec(xml) ?? [];
  if (state === undefined || vm === undefined) return undefined;
  return { vm, pid: Number(pid), statusFile, state, isMigrating: /<job [^>]*async='migration/.test(xml) };
}

export function guestStatuses(): readonly GuestStatus[] {
  return [...Deno.readDirSync(LIBVIRT_STATUS_DIRECTORY)].filter(({ name }) => name.endsWith(".xml"))
    .flatMap(({ name }) => guestStatus(`${LIBVIRT_STATUS_DIRECTORY}/${name}`) ?? []);
}
