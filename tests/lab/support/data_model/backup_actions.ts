// SPDX-License-Identifier: GPL-2.0-or-later
/** Backups, and the three ways to restore one. */
import assert from "node:assert/strict";
import { action, canRun, freeNames, manualVms, NAMES, powerOff } from "./action.ts";
import {
  describeDisk,
  hasLastingDisk,
  isInSnapshot,
  type MachineState,
  type ModelBackup,
  type ModelDisk,
  type ModelVm,
  stateOf,
} from "./model.ts";
import { deleteForGood, moveToTrash, undelete } from "./vm_actions.ts";
import type { World } from "./world.ts";

/** Older ones are deleted, so that the end of the walk can restore all that are left. */
const MAX_BACKUPS = 2;

export async function restoreAsCopy(world: World, backup: ModelBackup, name: string): Promise<ModelVm> {
  const isRunning = canRun(world, backup) && world.chance(0.3);
  const vm = world.model.find(backup.vm)?.name ?? backup.vm;
  await world.runWorkflow(`backup restore ${vm} ${backup.name} --name ${name}${isRunning ? " --start" : ""}`);
  return await world.adopt(name, stateOf(backup), isRunning);
}

export async function restoreDeleted(world: World, backup: ModelBackup): Promise<ModelVm> {
  const { model } = world;
  const isOnlyOne = model.deletedVmsNamed(backup.vmName).length === 1 &&
    model.lastNames.get(backup.vm) === backup.vmName;
  await world.runWorkflow(`backup restore ${isOnlyOne ? backup.vmName : backup.vm} ${backup.name} --yes`);
  const vm = await world.adopt(backup.vmName, stateOf(backup));
  assert.equal(vm.uuid, backup.vm);
  return vm;
}

/** The backups that can be restored in place, each with its VM. */
export function backupsOfLivingVms({ model }: World): readonly { backup: ModelBackup; vm: ModelVm }[] {
  return model.backups.flatMap((backup) => {
    const vm = model.find(backup.vm);
    return vm && !vm.declared ? [{ backup, vm }] : [];
  });
}

/**
 * Follows a restore in place or its undo. What the VM loses becomes one trash entry.
 * @param dropped the keys of disks that go without a replacement
 */
async function expectSwap(
  world: World,
  vm: ModelVm,
  incoming: MachineState,
  dropped: readonly number[] = [],
): Promise<void> {
  const replacementOf = ({ key }: ModelDisk) => incoming.disks.find((disk) => disk.key === key);
  const state = {
    disks: vm.disks.filter((disk) => replacementOf(disk) || dropped.includes(disk.key)),
    variables: incoming.variables && vm.variables,
    tpm: incoming.tpm === undefined ? undefined : vm.tpm,
  };
  const retained = state.disks.filter((disk) => isInSnapshot(vm, disk));
  for (const disk of incoming.disks) if (!vm.retained.includes(disk)) disk.file = world.model.nextNumber();
  vm.retained = [...vm.retained.filter((disk) => !incoming.disks.includes(disk)), ...retained];
  vm.disks = vm.disks.filter(({ key }) => !dropped.includes(key)).map((disk) => replacementOf(disk) ?? disk);
  vm.variables = incoming.variables ?? vm.variables;
  vm.tpm = incoming.tpm ?? vm.tpm;
  // A disk that was removed is attached again, at a position of the product's choice.
  const seen = (await world.observe()).vms[vm.uuid]?.disks ?? [];
  const positionOf = (disk: ModelDisk) => seen.indexOf(describeDisk(disk));
  const attached = incoming.disks.filter((disk) => !vm.disks.includes(disk));
  for (const disk of attached.sort((a, b) => positionOf(a) - positionOf(b))) {
    vm.disks.splice(positionOf(disk), 0, disk);
  }
  for (const disk of state.disks) world.expectFormerFile(vm, disk);
  await world.followLastingDisks(vm);
  if (state.disks.length === 0) return;
  const id = await world.newTrashEntry();
  world.model.trash.push({
    id,
    kind: "replaced",
    uuid: vm.uuid,
    state,
    retained,
    added: attached.map(({ key }) => key),
  });
}

/** @param position of the one disk in the backup that is asked for */
async function restoreInPlace(
  world: World,
  { backup, vm }: { backup: ModelBackup; vm: ModelVm },
  position?: number,
): Promise<void> {
  await powerOff(world, vm);
  await world.write(vm);
  const only = position === undefined ? "" : ` --disk ${backup.paths[position]}`;
  await world.runWorkflow(`backup restore ${vm.name} ${backup.name}${only} --yes`);
  await expectRestore(world, { backup, vm }, position);
}

/** Follows a restore in place. @param position of the one disk in the backup that was asked for */
export async function expectRestore(
  world: World,
  { backup, vm }: { backup: ModelBackup; vm: ModelVm },
  position?: number,
): Promise<void> {
  const saved = stateOf(backup);
  const disks = saved.disks.filter((_, at) => position === undefined || at === position);
  // A disk that stays may need the present variables and TPM.
  const isWhole = vm.disks.every(({ key }) => disks.some((disk) => disk.key === key));
  await expectSwap(world, vm, isWhole ? { ...saved, disks } : { disks });
}

/** Backs a VM up, and then writes to it. */
export async function backUp(world: World, vm: ModelVm): Promise<ModelBackup> {
  const paths = await world.paths(vm);
  const isPartial = paths.length > 1 && !hasLastingDisk(vm) && world.chance(0.2);
  const count = paths.length - Number(isPartial);
  await world.runWorkflow(
    `vm backup ${vm.name} --incremental${isPartial ? ` --exclude ${paths.at(-1)}` : ""}`,
  );
  const isKnown = (name: string) =>
    world.model.backups.some((one) => one.vm === vm.uuid && one.name === name);
  const made = (await world.backups()).find((one) => one.vm === vm.uuid && !isKnown(one.name));
  assert.ok(made, "a new backup");
  const state = stateOf(vm);
  const backup = {
    ...state,
    disks: state.disks.slice(0, count),
    paths: paths.slice(0, count),
    name: made.name,
    vm: vm.uuid,
    vmName: vm.name,
  };
  world.model.backups.push(backup);
  await world.write(vm);
  return backup;
}

export const BACKUP_ACTIONS = {
  backup: action(manualVms, async (world, vm) => void await backUp(world, vm)),

  restoreInPlace: action(backupsOfLivingVms, restoreInPlace),
  restoreOneDisk: action(
    (world) => backupsOfLivingVms(world).filter(({ backup }) => backup.disks.length > 1),
    (world, subject) => restoreInPlace(world, subject, 1),
  ),

  undoRestore: action(
    ({ model }) =>
      model.trash.filter((entry) => entry.kind === "replaced").flatMap((entry) => {
        const vm = model.find(entry.uuid);
        return vm && entry.retained.every((disk) => vm.retained.includes(disk)) ? [{ entry, vm }] : [];
      }),
    async (world, { entry, vm }) => {
      await powerOff(world, vm);
      await world.runWorkflow(`trash restore ${entry.id} --yes`);
      world.model.trash = world.model.trash.filter((other) => other !== entry);
      await expectSwap(world, vm, entry.state, entry.added);
    },
  ),

  restoreDeleted: action(
    ({ model }) => model.backups.filter(({ vm, vmName }) => !model.exists(vm) && !model.isTaken(vmName)),
    async (world, backup) => void await restoreDeleted(world, backup),
  ),

  // The trash turns out to have newer data than the backup. Both VMs have the same UUID.
  restoreThenUndelete: action(
    (world) =>
      world.model.backups.flatMap((backup) => {
        const vm = world.model.find(backup.vm);
        return vm && !hasLastingDisk(vm) && (vm.name === backup.vmName || !world.model.isTaken(backup.vmName))
          ? [{ backup, vm }]
          : [];
      }),
    async (world, { backup, vm }) => {
      const entry = await moveToTrash(world, vm);
      const restored = await restoreDeleted(world, backup);
      await world.verify();
      await deleteForGood(world, restored);
      await undelete(world, entry);
    },
  ),

  restoreAsCopy: action(
    (world) => freeNames(world).length > 0 ? world.model.backups : [],
    async (world, backup) => void await restoreAsCopy(world, backup, world.pick(freeNames(world))),
  ),

  // Only the backups of a renamed VM have this name, or those of an earlier VM while a new one has it.
  useStaleName: action(
    ({ model }) =>
      NAMES.filter((name) => {
        if (model.awayVms().some((vm) => vm.name === name)) return false;
        const holder = model.vms.find((vm) => vm.name === name);
        const isStored = model.backups.some(({ vmName }) => vmName === name);
        if (holder) return isStored && model.backups.every(({ vm }) => vm !== holder.uuid);
        return isStored &&
          model.deletedVmsNamed(name).every((uuid) => model.backups.every(({ vm }) => vm !== uuid));
      }),
    async (world, name) => {
      assert.ok(await world.attempt(`backup restore ${name} --yes`), `a stale name restored a VM`);
      await world.attempt(`backup delete ${name} --all --yes`);
    },
  ),

  deleteBackups: action(({ model }) => model.backups.slice(0, -MAX_BACKUPS), async (world, { vm }) => {
    await world.run(`backup delete ${world.model.find(vm)?.name ?? vm} --all --yes`);
    world.model.backups = world.model.backups.filter((backup) => backup.vm !== vm);
  }),
};
