// SPDX-License-Identifier: GPL-2.0-or-later
/** Identifies a process by its pid and start time (proc(5), stat field 22), because pids are reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks since boot, in decimal. */
  readonly startTime: string;
}

/** Returns when a process started, or undefined if there is none with this pid. */
export async function startTime(pid: number): Promise<string | undefined> {
  try {
    const stat = await Deno.readTextFile(`/proc/${pid}/stat`);
    return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19]; // the name in field 2 can contain any character
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || isNoSuchProcess(error)) return undefined;
    throw error;
  }
}

/** Returns the identity of this process. */
export async function thisProcess(): Promise<ProcessIdentity> {
  return { pid: Deno.pid, startTime: await startTime(Deno.pid) ?? "" };
}

/** Whether the process is still running. */
export async function isRunning(process: ProcessIdentity): Promise<boolean> {
  return await startTime(process.pid) === process.startTime;
}

/** Whether the process has ended between open and read: ESRCH. The runtime gives that error no code. */
function isNoSuchProcess(error: unknown): boolean {
  return error instanceof Error && error.message.includes("(os error 3)");
}
