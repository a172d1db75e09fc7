// SPDX-License-Identifier: GPL-2.0-or-later
/** The ways to the other site, where a VM stays until an action there brings it back. */
import assert from "node:assert/strict";
import { action, powerOff } from "./action.ts";
import { type ModelDisk, type ModelVm, stateOf } from "./model.ts";
import { replicate, replicatedVms, sync } from "./replica_actions.ts";
import { APPLY } from "./stack_actions.ts";
import { deleteForGood } from "./vm_actions.ts";
import type { World } from "./world.ts";

const OWN_FILE = "/vms/ds/erpdata.qcow2";

const exportOf = (world: World, { uuid }: ModelVm) => world.desk.must(`virtx vm export ${uuid}`);
const layoutOf = (disks: readonly ModelDisk[]) => disks.map(({ key, sizeMiB }) => `${key}:${sizeMiB}`).join();

/** The export that a returning VM must have, unless its name or disks were changed, or their paths taken. */
async function promisedExport(home: World, vm: ModelVm): Promise<string | undefined> {
  const left = home.model.away.get(vm.uuid);
  if (!left || left.name !== vm.name) return;
  if (layoutOf(left.disks) !== layoutOf(vm.disks)) return;
  const inUse = [...home.model.keptFiles.keys()];
  for (const other of home.model.vms) inUse.push(...await home.paths(other));
  return left.paths.some((path) => inUse.includes(path)) ? undefined : left.exported;
}

/** @param travel returns whether the old VM stays behind in the trash */
async function move(world: World, vm: ModelVm, travel: () => Promise<boolean>): Promise<void> {
  const { model, remote } = world;
  const departure = {
    vm,
    name: vm.name,
    exported: await exportOf(world, vm),
    paths: await world.paths(vm),
    ...stateOf(vm),
  };
  const promised = await promisedExport(remote, vm);
  if (await travel()) {
    const old = { ...vm, ...stateOf(vm), isRunning: false };
    model.trash.push({ id: await world.newTrashEntry(), kind: "deleted", vm: old });
  }
  vm.snapshots = new Map();
  vm.retained = [];
  model.remove(vm);
  model.away.set(vm.uuid, departure);
  remote.model.away.delete(vm.uuid);
  remote.model.add(vm);
  remote.model.replicated.add(vm.uuid);
  await remote.verify();
  if (promised !== undefined) {
    const exported = await exportOf(remote, vm);
    assert.equal(exported, promised, `a round trip has changed the export:\n${promised}\nto\n${exported}`);
  }
  await remote.write(vm);
}

export async function switchOver(world: World, vm: ModelVm): Promise<void> {
  await world.write(vm);
  await move(world, vm, async () => {
    await world.runWorkflow(`vm switchover ${vm.name} --force --yes`);
    return vm.snapshots.size > 0;
  });
}

export const SITE_ACTIONS = {
  switchOver: action(replicatedVms, switchOver),

  // The source answers, so the promotion fetches its last writes.
  promoteAndFailBack: action(
    (world) => replicatedVms(world).filter(({ declared }) => !declared),
    async (world, vm) => {
      await sync(world, vm);
      await powerOff(world, vm);
      await world.write(vm);
      await move(world, vm, async () => {
        await world.remote.run(`replica promote ${vm.uuid} --no-start --yes`);
        await world.sites.until(world.number, vm.uuid, ({ role }) => role === "superseded");
        await world.runWorkflow(`replica failback ${vm.uuid} --yes`);
        return true;
      });
    },
  ),

  // Each of these would bring back a VM that was deleted.
  recreateAwayVm: action(({ model }) => model.awayVms(), async (world, vm) => {
    const { backups } = world.model;
    if (vm.declared) await world.run(APPLY);
    const attempts = [
      ...backups.filter((one) => one.vm === vm.uuid).map(({ name }) => `backup restore ${vm.uuid} ${name}`),
      ...world.model.deleted().filter((one) => one.vm.uuid === vm.uuid).map(({ id }) =>
        `trash restore ${id}`
      ),
      `vm create --name ${vm.name} --cpu-model maximum --memory 64MiB --disk size=1MiB`,
    ];
    await world.verify();
    for (const args of attempts) assert.ok(await world.attempt(args), `${vm.name} is at both sites`);
  }),

  // No other action knows disks that outlive their VM, so this one has a VM of its own.
  roundTripWithOwnFile: action((world) => [world], async (world) => {
    await world.desk.must(`qemu-img create -q -f qcow2 ${OWN_FILE} 1M`);
    await world.run(
      `vm create --name erp --cpu-model maximum --memory 64MiB --disk size=1MiB --disk ${OWN_FILE}`,
    );
    const vm = await world.adopt("erp", { disks: [world.model.newDisk(1), world.model.newDisk(1)] });
    await world.run("vm export erp > erp.yaml");
    await replicate(world, vm);
    await switchOver(world, vm);
    await switchOver(world.remote, vm);
    await world.run("apply erp.yaml --yes");
    await world.verify();
    await deleteForGood(world, vm);
    await world.desk.must(`rm ${OWN_FILE}`);
  }),
};
