// SPDX-License-Identifier: GPL-2.0-or-later
/** USER_HZ is 100 on every Linux that virtxd supports. */
const TICK_MS = 10;

/** The CPU time of a process, with its ended threads and children: proc_pid_stat(5). */
export function cpuMs(processDirectory: string): number {
  const stat = Deno.readTextFileSync(`${processDirectory}/stat`);
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return TICK_MS * fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
}
