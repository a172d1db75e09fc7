// SPDX-License-Identifier: GPL-2.0-or-later
/** Fields of proc_pid_status(5): all resident memory, and the part of it that no file backs. */
export type MemoryKind = "VmRSS" | "VmHWM" | "RssAnon";

/** The resident memory of a process in MiB. Fails if it has ended. */
export async function residentMiB(pid: number | undefined, kind: MemoryKind = "VmRSS"): Promise<number> {
  const status = await Deno.readTextFile(`/proc/${pid}/status`);
  const [, kib] = new RegExp(`^${kind}:\\s+(\\d+) kB`, "m").exec(status) ?? [];
  if (kib === undefined) throw new Error(`Process ${pid} has ended`);
  return Number(kib) / 1024;
}
