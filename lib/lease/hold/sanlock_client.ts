// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * sanlock's command-line client. Each release hangs until the storage is back, so a host with many guests
 * needs more calls at once than its library could get threads for.
 */
import { LOCKSPACE } from "../../model/lease.ts";
import { runTool, spawnTool, type Tool } from "../../posix/run_tool.ts";

const CLIENT: Tool = { path: "/usr/sbin/sanlock", from: "sanlock", timeoutMs: 5_000, answers: true };
/** SANLK_ACQUIRE_LVER: somebody has had the lease since. */
export const OTHER_VERSION = -240;

/** A lease that a process has. */
export interface ProcessLease {
  readonly key: string;
  /** As the client names it, with its version. */
  readonly text: string;
  /** False if it is shared, or in another lockspace. */
  readonly isOurs: boolean;
}

export interface SanlockStatus {
  /** Undefined outside the lockspace, and while this host joins or leaves it. */
  readonly renewedAtS: number | undefined;
  readonly isOutside: boolean;
  readonly workers: number;
  readonly usesWatchdog: boolean;
  /** The processes that sanlock knows, by their pids, with the leases that they have. */
  readonly processes: ReadonlyMap<number, readonly ProcessLease[]>;
}

/** sanlock's main thread answers this, so also while all workers hang. Undefined if sanlock does not run. */
export async function sanlockStatus(): Promise<SanlockStatus | undefined> {
  return parseStatus((await runTool(CLIENT, ["client", "status", "-D"])).stdout);
}

/** Reads `sanlock client status -D`: a line for each object, and indented lines with its details. */
export function parseStatus(text: string): SanlockStatus | undefined {
  const entries = text.split(/\n(?! )/);
  const detail = (entry: string | undefined, name: string): number | undefined =>
    Number(new RegExp(`^ +${name}=(\\d+)`, "m").exec(entry ?? "")?.[1]) || undefined;
  const daemon = entries.find((entry) => entry.startsWith("daemon "));
  const workers = detail(daemon, "max_worker_threads");
  if (workers === undefined) return undefined;
  const processes = new Map<number, ProcessLease[]>();
  for (const [, pid] of text.matchAll(/^p (\d+) /gm)) processes.set(Number(pid), []);
  // A lease that is being taken or released has ADD or REM behind its pid.
  for (
    const [, lease = "", lockspace, key = "", pid] of text.matchAll(/^r (([^:]+):([^:]+):.*) p (\d+)$/gm)
  ) {
    const isOurs = lockspace === LOCKSPACE && !lease.endsWith(":SH");
    processes.get(Number(pid))?.push({ key, text: lease, isOurs });
  }
  const place = entries.find((entry) => entry.startsWith(`s ${LOCKSPACE}:`));
  const isChanging = / (ADD|REM)$/m.test(place ?? "");
  return {
    renewedAtS: isChanging ? undefined : detail(place, "renewal_last_success"),
    isOutside: place === undefined,
    workers,
    usesWatchdog: detail(daemon, "use_watchdog") === 1,
    processes,
  };
}

/** Releases or takes leases for another process. @returns sanlock's result, if it has given one */
export async function changeLeases(
  verb: "release" | "acquire",
  pid: number,
  leases: readonly Pick<ProcessLease, "text">[],
): Promise<number | undefined> {
  return await call([verb, ...leases.flatMap(({ text }) => ["-r", text]), "-p", String(pid)]);
}

export async function joinLockspace(place: string, ioTimeoutS: number): Promise<number | undefined> {
  return await call(["add_lockspace", "-s", place, "-o", String(ioTimeoutS)]);
}

/** It has no time limit: sanlock would go on with a call whose client was killed. */
async function call(args: readonly string[]): Promise<number | undefined> {
  const { stdout } = await spawnTool(CLIENT, ["client", ...args]).output();
  const result = / done (-?\d+)$/m.exec(new TextDecoder().decode(stdout))?.[1];
  return result === undefined ? undefined : Number(result);
}
