// SPDX-License-Identifier: GPL-2.0-or-later
/** What a copy of a VM would survive. Each loss includes those before it. */
import type { BackupTarget, Pool } from "../api.gen.ts";
import { SHARED_ROOT } from "../paths.ts";

export const LOSSES = ["mistake", "deletion", "pool", "server", "attack"] as const;
export type Loss = typeof LOSSES[number];

type Place = Pick<Pool, "path" | "kind" | "source">;

/** @param worst the worst loss that the copy survives */
export function survives(worst: Loss, loss: Loss): boolean {
  return LOSSES.indexOf(worst) >= LOSSES.indexOf(loss);
}

/**
 * The worst loss that a backup in a pool survives. What is unknown counts against it.
 * @param disks the paths of the VM's disks
 */
export function survivalInPool(path: string, disks: readonly string[], pools: readonly Place[]): Loss {
  const own = pools.find((pool) => pool.path === path);
  if (own === undefined) return "deletion";
  const ofDisks = disks.map((disk) => poolOf(disk, pools));
  if (ofDisks.some((pool) => pool?.path === path || pool?.source === own.source)) return "deletion";
  const server = nfsServerOf(own);
  const isElsewhere = server !== undefined && ofDisks.every((pool) => !pool || nfsServerOf(pool) !== server);
  return isElsewhere ? "server" : "pool";
}

/** The worst loss that a backup in an off-site target survives. */
export function survivalInTarget(
  target: Pick<BackupTarget, "url" | "lockdays" | "lockeduntil">,
  now: number,
): Loss {
  if (isLocked(target, now)) return "attack";
  // Nothing says what is mounted at a directory.
  return /^(s3|sftp|rest):/.test(target.url) ? "server" : "deletion";
}

/** Whether a target's Object Lock is confirmed. Nothing else keeps an administrator from deleting there. */
export function isLocked(
  { lockdays, lockeduntil = 0 }: Pick<BackupTarget, "lockdays" | "lockeduntil">,
  now: number,
): boolean {
  return !!lockdays && lockeduntil > now;
}

/** Undefined for a disk that is no file below /vms. */
function poolOf(disk: string, pools: readonly Place[]): Place | undefined {
  const holders = pools.filter(({ path }) => disk.startsWith(`${path}/`));
  return holders.find(({ path }) => path !== SHARED_ROOT) ?? holders[0];
}

function nfsServerOf({ kind, source }: Place): string | undefined {
  return kind === "nfs" ? /^(.+?):\//.exec(source)?.[1] : undefined;
}
