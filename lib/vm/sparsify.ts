// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, VirtxError } from "../model/error.ts";
import { inNetworkPool } from "../model/storage/disk_ref.ts";
import { mention, msg } from "../model/message.ts";
import type { Storage } from "../storage/host/storage.ts";
import { type OperationControl, unlessCancelled } from "./operations/operation_handle.ts";

type DiskStorage = Pick<Storage, "disks" | "layers">;

/** What a file or a volume takes on its storage. */
export async function physicalMiB({ disks, layers }: DiskStorage, path: string): Promise<number> {
  if (!inNetworkPool(path)) return await layers.physicalMiB(path);
  const pool = await disks.native(path);
  return (await pool.content(path)).physicalMiB;
}

/** Frees the zeros in files and volumes. @returns the freed MiB */
export async function sparsifyAll(
  storage: DiskStorage,
  paths: readonly string[],
  control: OperationControl | undefined,
  interrupted: AbortSignal,
): Promise<number> {
  const images = await Promise.all(
    paths.map(async (path) => ({ path, usedMiB: await physicalMiB(storage, path) })),
  );
  const total = images.reduce((sum, { usedMiB }) => sum + usedMiB, 0);
  let doneMiB = 0;
  control?.follow(() => ({ total, done: Math.min(Math.floor(doneMiB), total), rate: 0, timeleft: 0 }));
  const advance = (mib: number): void => {
    doneMiB += mib;
    unlessCancelled(control, msg`not all is done`);
    if (interrupted.aborted) {
      throw new VirtxError("cancelled", msg`another operation has priority; try again`);
    }
  };
  let freedMiB = 0;
  for (const { path, usedMiB } of images) {
    if (inNetworkPool(path)) {
      if (!await sparsifyVolume(storage, path, (share) => advance(usedMiB * share), control)) continue;
    } else {
      for await (const mib of storage.layers.sparsify(path)) advance(mib);
    }
    freedMiB += usedMiB - await physicalMiB(storage, path);
  }
  return Math.max(0, freedMiB);
}

/** @returns false if it is in use, which is no failure */
async function sparsifyVolume(
  { disks }: DiskStorage,
  path: string,
  advance: (share: number) => void,
  control: OperationControl | undefined,
): Promise<boolean> {
  const pool = await disks.native(path);
  let lastShare = 0;
  try {
    await pool.sparsify(path, (share) => {
      advance(share - lastShare);
      lastShare = share;
    });
  } catch (error) {
    if (!(error instanceof VirtxError) || error.code !== "disk_in_use") throw error;
    control?.warn(msg`skipped: disk "${path}" is in use: ${errorDetail(error)}`);
    return false;
  }
  if ((await pool.snapshots.list(path)).length > 0) {
    control?.warn(msg`the RBD snapshots of "${mention.path(path)}" keep the blocks that they use`);
  }
  return true;
}
