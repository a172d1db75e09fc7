// SPDX-License-Identifier: GPL-2.0-or-later
/** Compressed increments, and the deletion of a backup that another builds on. */
import assert from "node:assert/strict";
import { action, canRun, manualVms } from "./action.ts";
import { type ModelBackup, type ModelVm, stateOf } from "./model.ts";
import type { World } from "./world.ts";

async function backUp(world: World, vm: ModelVm, flags: string): Promise<ModelBackup> {
  await world.run(`vm backup ${vm.name} ${flags}`);
  const made = (await world.backups()).findLast((backup) => backup.vm === vm.uuid);
  assert.ok(made, "a new backup");
  const backup = {
    ...stateOf(vm),
    paths: await world.paths(vm),
    name: made.name,
    vm: vm.uuid,
    vmName: vm.name,
  };
  world.model.backups.push(backup);
  await world.write(vm);
  return backup;
}

export const FOLD_ACTIONS = {
  foldBackup: action((world) => manualVms(world).filter((vm) => canRun(world, vm)), async (world, vm) => {
    if (!vm.isRunning) await world.run(`vm start ${vm.name}`);
    vm.isRunning = true;
    const base = await backUp(world, vm, world.chance(0.5) ? "--compress" : "");
    await backUp(world, vm, "--compress");
    await world.run(`backup delete ${vm.name} ${base.name} --fold --yes`);
    world.model.backups = world.model.backups.filter((backup) => backup !== base);
  }),
};
