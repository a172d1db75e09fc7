// SPDX-License-Identifier: GPL-2.0-or-later
/** Replication cycles between all other actions: whole, cut off, and after a disk has gone back in time. */
import assert from "node:assert/strict";
import { imagesOf } from "../two_sites.ts";
import { action, manualVms, MAX_DISKS, powerOff } from "./action.ts";
import { readDisks } from "./markers.ts";
import { describeDisk, type ModelVm, stateOf } from "./model.ts";
import { addDisk, deleteSnapshot, removeDisk } from "./vm_actions.ts";
import type { World } from "./world.ts";

/** Fault points at which the remote has received data, but has not published it. */
const CUTS = ["replica.written", "replica.flushed", "replication.sent"];

export function replicatedVms({ model }: World): readonly ModelVm[] {
  return model.vms.filter(({ uuid }) => model.replicated.has(uuid));
}

/** Runs a cycle, and reads the replica's disks with qemu-img. */
export async function sync(world: World, vm: ModelVm): Promise<void> {
  await world.run(`replica sync ${vm.uuid}`);
  // An idle cycle waits for the merges of the one before, and causes none.
  await world.run(`replica sync ${vm.uuid}`);
  const point = (await world.sites.points(world.remote.number, vm)).at(-1);
  assert.ok(point);
  const disks = await readDisks(world.remote.desk, imagesOf(vm, point));
  assert.deepEqual([...disks.values()], vm.disks.map(describeDisk), `the replica of ${vm.name} differs`);
}

export async function replicate(world: World, vm: ModelVm): Promise<void> {
  await world.run(`vm replicate ${vm.name} --to b --every 1d --keep 1`);
  world.model.replicated.add(vm.uuid);
  await sync(world, vm);
}

/** Brings each replica up to date. */
export async function syncAll(world: World): Promise<void> {
  for (const vm of replicatedVms(world)) await sync(world, vm);
}

/** Kills one of the daemons while new writes are on their way. */
async function cutTransfer(world: World, vm: ModelVm): Promise<void> {
  await world.write(vm);
  const point = world.pick(CUTS);
  const victim = point.startsWith("replica.") ? world.remote : world;
  world.history.push(`# ${victim.desk.host.name} dies at ${point} of ${vm.name}`);
  await world.sites.killAt(victim.number, point, () => world.desk.sh(`virtx replica sync ${vm.uuid}`));
}

export const REPLICA_ACTIONS = {
  replicate: action(({ model }) => model.vms.filter(({ uuid }) => !model.replicated.has(uuid)), replicate),

  // All of them, since a cycle has to follow whatever else has happened to a VM.
  sync: action((world) => replicatedVms(world).slice(0, 1), async (world) => {
    await syncAll(world);
    await world.write(world.pick(replicatedVms(world)));
  }),

  verifyReplica: action(replicatedVms, async (world, vm) => {
    const [{ differing }] = JSON.parse(await world.desk.must(`virtx replica verify ${vm.uuid} -o json`));
    assert.equal(differing, 0);
  }),

  cutTransfer: action(replicatedVms, cutTransfer),

  // The remote has part of the writes that the revert discards.
  cutTransferAndRevert: action(replicatedVms, async (world, vm) => {
    await sync(world, vm);
    const { disks, variables } = stateOf(vm);
    await world.run(`snapshot create ${vm.name} before`);
    await cutTransfer(world, vm);
    await world.run(`snapshot revert ${vm.name} before --yes --no-start`);
    Object.assign(vm, { disks, variables, isRunning: false });
    await deleteSnapshot(world, vm, "before");
    await sync(world, vm);
  }),

  // The old file comes back with its old bitmaps.
  putOldFileBack: action(
    (world) => replicatedVms(world).filter(({ snapshots }) => snapshots.size === 0),
    async (world, vm) => {
      await powerOff(world, vm);
      await sync(world, vm);
      const [path] = await world.paths(vm);
      const old = stateOf(vm).disks.slice(0, 1);
      await world.desk.must(`cp ${path} old.qcow2`);
      await world.write(vm);
      await sync(world, vm);
      world.history.push(`cp old.qcow2 ${path}`);
      await world.desk.must(`cp old.qcow2 ${path}`);
      vm.disks.splice(0, 1, ...old);
      await sync(world, vm);
    },
  ),

  // The new disk is the last one, but has the file name of the second. Sizes do not tell the two apart.
  replaceDisk: action(
    manualVms,
    async (world, vm) => {
      while (vm.disks.length < MAX_DISKS) await addDisk(world, vm, 1);
      const [, second, third] = vm.disks;
      assert.ok(second && third);
      await removeDisk(world, vm, second, true);
      await addDisk(world, vm, third.sizeMiB);
    },
  ),

  stopReplicating: action((world) => replicatedVms(world).slice(1), async (world, vm) => {
    await world.run(`replica delete ${vm.uuid} --yes`);
    world.model.replicated.delete(vm.uuid);
  }),
};
