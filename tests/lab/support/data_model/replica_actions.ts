// SPDX-License-Identifier: GPL-2.0-or-later
/** Replication: cycles between all other actions, and the two ways to the other cluster and back. */
import assert from "node:assert/strict";
import { imagesOf, type TwoSites } from "../two_sites.ts";
import { action, manualVms, powerOff } from "./action.ts";
import { readDisks, readDomains, readTpm, readVariables, writeMarkers } from "./markers.ts";
import { describeDisk, type MachineState, type ModelVm, stateOf } from "./model.ts";
import type { World } from "./world.ts";

const replicatedVms = (world: World) =>
  manualVms(world).filter(({ uuid }) => world.model.replicated.has(uuid));
/** Snapshots stay behind, and an undo of a restore is about the files that the VM has now. */
const movableVms = (world: World) =>
  replicatedVms(world).filter(({ uuid, snapshots }) =>
    snapshots.size === 0 &&
    world.model.trash.every((entry) => entry.kind !== "replaced" || entry.uuid !== uuid)
  );

function sitesOf({ sites }: World): TwoSites {
  assert.ok(sites);
  return sites;
}

/** Runs a cycle, and reads the replica's disks with qemu-img. */
async function sync(world: World, vm: ModelVm): Promise<void> {
  const sites = sitesOf(world);
  await world.run(`replica sync ${vm.uuid}`);
  // An idle cycle waits for the merges of the one before, and causes none.
  await world.run(`replica sync ${vm.uuid}`);
  const point = (await sites.points(2, vm)).at(-1);
  assert.ok(point);
  const disks = await readDisks(sites.desk(2), imagesOf(vm, point));
  assert.deepEqual([...disks.values()], vm.disks.map(describeDisk), `the replica of ${vm.name}`);
}

async function atRemote(world: World, args: string): Promise<void> {
  world.history.push(`virtx ${args}   # at the remote`);
  await sitesOf(world).desk(2).must(`virtx ${args}`);
}

/** Checks the VM that the remote has got, writes to it there, and switches it back. */
async function bringBack(world: World, vm: ModelVm, expected: MachineState): Promise<void> {
  const desk = sitesOf(world).desk(2);
  const [domain] = await readDomains(desk);
  assert.ok(domain, "the remote has the VM");
  const disks = await readDisks(desk, domain.disks.map(({ file }) => file));
  assert.deepEqual(
    [
      domain.uuid,
      domain.isRunning,
      [...disks.values()],
      await readVariables(desk, domain),
      await readTpm(desk, domain),
    ],
    [vm.uuid, vm.isRunning, expected.disks.map(describeDisk), expected.variables, expected.tpm],
  );
  for (const disk of vm.disks) disk.marker = world.model.newMarker();
  vm.variables &&= world.model.newMarker();
  vm.tpm &&= world.model.newMarker();
  await writeMarkers(desk, domain, vm);
  await atRemote(world, `vm switchover ${vm.uuid} --force --yes`);
}

/** Brings each replica up to date for a last time. */
export async function verifyReplicas(world: World): Promise<void> {
  for (const vm of replicatedVms(world)) await sync(world, vm);
}

export const REPLICA_ACTIONS = {
  replicate: action(
    (world) => manualVms(world).filter(({ uuid }) => !world.model.replicated.has(uuid)),
    async (world, vm) => {
      await world.run(`vm replicate ${vm.name} --to b --every 1d --keep 1`);
      world.model.replicated.add(vm.uuid);
      await sync(world, vm);
    },
  ),

  // All of them, since a cycle has to follow whatever else has happened to a VM.
  sync: action((world) => replicatedVms(world).slice(0, 1), async (world) => {
    await verifyReplicas(world);
    await world.write(world.pick(replicatedVms(world)));
  }),

  switchOverAndBack: action(movableVms, async (world, vm) => {
    await world.write(vm);
    await world.runWorkflow(`vm switchover ${vm.name} --force --yes`);
    await bringBack(world, vm, stateOf(vm));
  }),

  promoteAndFailBack: action(movableVms, async (world, vm) => {
    await sync(world, vm);
    const replicated = stateOf(vm);
    await powerOff(world, vm);
    await world.write(vm);
    await atRemote(world, `replica promote ${vm.uuid} --no-start --yes`);
    await sitesOf(world).until(1, vm.uuid, ({ role }) => role === "superseded");
    await world.runWorkflow(`replica failback ${vm.uuid} --yes`);
    const diverged = { ...vm, ...stateOf(vm), snapshots: new Map() };
    world.model.trash.push({ id: await world.newTrashEntry(), kind: "deleted", vm: diverged });
    await bringBack(world, vm, replicated);
  }),

  stopReplicating: action((world) => replicatedVms(world).slice(1), async (world, vm) => {
    await world.run(`replica delete ${vm.uuid} --yes`);
    world.model.replicated.delete(vm.uuid);
  }),
};
