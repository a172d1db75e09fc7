// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";

/** The requests for the start of a VM that is off. */
export interface StartRequests<Result> {
  start(): Promise<Result>;
  /** Throws only if the VM has stayed. @param host empty for the best other one */
  moveAndStart(host: string): Promise<Result>;
  /** The best host first. */
  rank(): Promise<readonly { readonly host: string; readonly fits: boolean }[]>;
}

export interface StartPlace {
  /** The UUID of the VM's host. */
  readonly own: string;
  /** The UUID of the host on which it must start. */
  readonly pinned?: string | undefined;
  /** Whether its own host may lack the memory. */
  readonly isTight: boolean;
  readonly wantsBest?: boolean;
}

/** By the list of hosts, which may be behind. So it is also true if not all of the host's VMs could run. */
export function mayLackMemory(
  { memoryavailable, memoryheadroom = Infinity, memorytotal }: {
    readonly memoryavailable: number;
    readonly memoryheadroom?: number | undefined;
    readonly memorytotal?: number | undefined;
  },
  memoryMiB: number,
): boolean {
  return memoryavailable < 0 || memoryMiB > Math.min(memoryheadroom, memorytotal || Infinity);
}

/**
 * Starts a VM. It first moves to the best other host if its own lacks the memory, or refuses it because of
 * maintenance or a rule. Otherwise it stays.
 */
export async function startPlaced<Result>(
  { own, pinned, isTight, wantsBest }: StartPlace,
  { start, moveAndStart, rank }: StartRequests<Result>,
): Promise<Result> {
  const chosen = wantsBest ? (await rank()).find(({ fits }) => fits)?.host ?? own : pinned;
  if (chosen !== undefined) return await (chosen === own ? start() : moveAndStart(chosen));
  if (isTight) {
    try {
      // Other VMs may have left since the list was read. If no host has room, it starts where it is.
      const fitting = (await rank()).filter(({ fits }) => fits).map(({ host }) => host);
      if (fitting.length > 0 && !fitting.includes(own)) return await moveAndStart("");
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind === "cancelled") throw error;
    }
  }
  try {
    return await start();
  } catch (refusal) {
    if (!(refusal instanceof VirtxError) || refusal.code !== "host_refused") throw refusal;
    return await moveAndStart("").catch((error) => Promise.reject(VirtxError.wrap(error, refusal.detail)));
  }
}
