// SPDX-License-Identifier: GPL-2.0-or-later
import { LOCK_DIRECTORY, LOCKSPACE } from "../model/lease.ts";
import { SHARED_ROOT } from "../model/paths.ts";
import { runInForeground } from "../posix/foreground.ts";

/** Questions to this host's sanlock that its library has no call for, for setup and doctor. */

export const SANLOCK = "/usr/sbin/sanlock";
export const LOCKSPACE_PATH = `${SHARED_ROOT}/${LOCK_DIRECTORY}/${LOCKSPACE}`;

/** Whether one of the two daemons answers. */
export async function answers(daemon: "sanlock" | "wdmd"): Promise<boolean> {
  return await succeeds(daemon === "wdmd" ? "/usr/sbin/wdmd --dump" : `${SANLOCK} client status`);
}

/** Whether the installed sanlock is older than 3.9, so that its watchdog always takes 60 s. */
export async function hasFixedFireTimeout(): Promise<boolean> {
  return await prints("^3\\.[0-8]\\.", "version");
}

/** Whether the daemon runs with a setting, such as `use_watchdog=1`. */
export async function runsWith(setting: string): Promise<boolean> {
  return await prints(`^ *${setting}$`, "client", "status", "-D");
}

/** Whether the daemon is in any lockspace. Then it cannot be stopped. */
export async function isInLockspace(): Promise<boolean> {
  return await prints("^s ", "client", "gets");
}

/** Whether a guest has a lease in the cluster's lockspace. */
export async function holdsLeases(): Promise<boolean> {
  return await prints(`^r ${LOCKSPACE}:`, "client", "status");
}

/** Whether the daemon, with the rights that it has, can open the cluster's lockspace for writing. */
export async function canOpenLockspace(): Promise<boolean> {
  return await succeeds(`${SANLOCK} client read -s "$1"`, `${LOCKSPACE}:1:${LOCKSPACE_PATH}:0`);
}

/** Leaves the cluster's lockspace, if this host is in it. sanlock kills whatever still has a lease there. */
export async function leaveLockspace(): Promise<boolean> {
  const places = `${SANLOCK} client gets | grep -o "$1:[^ ]*"`;
  return await succeeds(`${places} | xargs -r -n 1 ${SANLOCK} client rem_lockspace -s`, LOCKSPACE);
}

/** Whether a line of sanlock's output matches an extended regular expression. */
async function prints(pattern: string, ...args: readonly string[]): Promise<boolean> {
  return await succeeds(`pattern=$1; shift; ${SANLOCK} "$@" | grep -Eq "$pattern"`, pattern, ...args);
}

/** The executable can start programs, but not read their output. So a shell looks at that. */
async function succeeds(script: string, ...args: readonly string[]): Promise<boolean> {
  const argv = ["timeout", "50", "sh", "-c", `exec >/dev/null 2>&1; ${script}`, "sh", ...args];
  return await runInForeground({ argv, env: Deno.env.toObject(), isOnItsOwn: true }) === 0;
}
