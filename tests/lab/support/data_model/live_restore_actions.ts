// SPDX-License-Identifier: GPL-2.0-or-later
/** Live restores, with writes and power cuts while the disks are still copied. */
import { until } from "../../../../scripts/lab/until.ts";
import { action, canRun, freeNames, powerOff } from "./action.ts";
import { backupsOfLivingVms, expectRestore } from "./backup_actions.ts";
import { type ModelVm, stateOf } from "./model.ts";
import type { World } from "./world.ts";

const PATIENCE_MS = 120_000;

async function finishCopy(world: World, vm: ModelVm): Promise<void> {
  if (world.chance(0.3)) await powerOff(world, vm);
  await until(`the copy of the disks of ${vm.name}`, async () => {
    const path = `/operations?vm=${vm.uuid}&state=running`;
    const { items } = await world.daemon.json<{ items: { op: string }[] }>("GET", path);
    return items.every(({ op }) => op !== "DiskStream") || undefined;
  }, PATIENCE_MS);
}

export const LIVE_RESTORE_ACTIONS = {
  restoreLiveAsCopy: action(
    (world) =>
      freeNames(world).length > 0 ? world.model.backups.filter((backup) => canRun(world, backup)) : [],
    async (world, backup) => {
      const name = world.pick(freeNames(world));
      await world.runWorkflow(`backup restore ${backup.vm} ${backup.name} --name ${name} --live`);
      const vm = await world.adopt(name, stateOf(backup), true);
      await world.write(vm);
      await finishCopy(world, vm);
    },
  ),

  restoreLiveInPlace: action(
    (world) =>
      backupsOfLivingVms(world).filter(({ backup, vm }) => canRun(world, vm) && canRun(world, backup)),
    async (world, { backup, vm }) => {
      await world.write(vm);
      await world.runWorkflow(`backup restore ${vm.name} ${backup.name} --live --restart --yes`);
      vm.isRunning = true;
      await finishCopy(world, vm);
      await expectRestore(world, { backup, vm });
    },
  ),
};
