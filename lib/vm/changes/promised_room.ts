// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { mention, msg, safe } from "../../model/message.ts";
import { ceilSize } from "../../model/sizes.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import type { DiskPool } from "../../storage/drivers/driver.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { describeFree } from "../../storage/pool_room.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { type ChangePlan, named } from "./change_plan.ts";
import { initialMiB } from "./disks.ts";

/**
 * Promises the room for a change's copies and thick disks. The check of its definition has found that they
 * fit, so this only refuses a change whose room another copy has taken since.
 * @throws VirtxError no_space
 */
export async function promiseRoom(
  { disks, room }: Pick<Storage, "disks" | "room">,
  plan: ChangePlan,
  control: OperationControl | undefined,
): Promise<AsyncDisposable> {
  await using promises = new AsyncDisposableStack();
  const ownMiB = new Map<string, number>();
  for (const planned of plan.provision) {
    const { disk, created } = planned;
    const mib = initialMiB(planned);
    // An LVM volume takes all of its space at once.
    if (mib === 0 || diskRef(disk.path).medium === "block") continue;
    const pool = await disks.poolOf(disk.path);
    const earlierMiB = ownMiB.get(pool.path) ?? 0;
    const request = { key: disk.path, mib, writtenMiB: () => disks.writtenMiB(created) };
    const check = (promisedMiB: number): Promise<number> =>
      requireFit(plan, pool, earlierMiB + mib, Math.max(0, promisedMiB - earlierMiB));
    promises.use(await room.promises.make(pool.path, request, check));
    ownMiB.set(pool.path, earlierMiB + mib);
    if (disk.streamed && await room.isOverbooked(await room.poolOf(disk.path))) {
      control?.warn(
        msg`the background copy may pause at the reserve of ${
          mention.path(pool.path)
        }; free some space there`,
      );
    }
  }
  return promises.move();
}

/** Returns the free space. */
async function requireFit(
  plan: ChangePlan,
  pool: DiskPool,
  neededMiB: number,
  promisedMiB: number,
): Promise<number> {
  const freeMiB = await pool.freeMiB() ?? Infinity;
  if (promisedMiB === 0 || neededMiB + promisedMiB <= freeMiB) return freeMiB;
  const free = describeFree(freeMiB, promisedMiB, msg` below ${mention.path(pool.path)}`);
  const why = msg`the new disks need ${ceilSize(neededMiB)} at once, but ${free}${
    await pool.trashHint?.() ?? ""
  }`;
  throw new VirtxError("no_space", msg`Cannot ${safe(plan.op)} ${named(plan)}: ${why}`);
}
