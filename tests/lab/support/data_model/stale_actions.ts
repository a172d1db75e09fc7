// SPDX-License-Identifier: GPL-2.0-or-later
/** Old definitions meet a VM that has changed since. Nobody confirms anything, so nothing may be lost. */
import assert from "node:assert/strict";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { action, hasUefi, manualVms, MAX_DISKS, powerOff } from "./action.ts";
import type { ModelVm } from "./model.ts";
import { addDisk, deleteForGood } from "./vm_actions.ts";
import type { World } from "./world.ts";

/** What a user has saved of a VM: its export, and its definition from the API. */
interface Saved {
  readonly file: string;
  readonly def: Vmdef;
}

async function definitionOf(world: World, { uuid }: ModelVm): Promise<Vmdef> {
  return (await world.daemon.json<{ def: Vmdef }>("GET", `/vms/${uuid}`)).def;
}

async function save(world: World, vm: ModelVm): Promise<Saved> {
  const file = `old-${world.model.nextNumber()}.yaml`;
  await world.run(`vm export ${vm.name} > ${file}`);
  return { file, def: await definitionOf(world, vm) };
}

/** Sends it by every way. Each may be refused. */
async function sendUnconfirmed(world: World, vm: ModelVm, { file, def }: Saved): Promise<void> {
  await world.attempt(`vm update ${vm.name} ${file}`);
  await world.attempt(`apply ${file}`);
  const response = await world.course.dryRuns.fetch(world.daemon, `/vms/${vm.uuid}`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ vmdef: def }),
  });
  const answer = await response.text();
  world.history.push(`# PUT /vms/${vm.uuid} as in ${file}: ${response.status} ${answer}`);
  assert.ok(response.status < 500, answer);
}

export const STALE_ACTIONS = {
  useExportWithoutNewDisk: action(
    (world) => manualVms(world).filter(({ disks }) => disks.length < MAX_DISKS),
    async (world, vm) => {
      const saved = await save(world, vm);
      await addDisk(world, vm, 1);
      await sendUnconfirmed(world, vm, saved);
    },
  ),

  useExportWithoutProtections: action(manualVms, async (world, vm) => {
    await powerOff(world, vm);
    const saved = await save(world, vm);
    await world.run(`vm update ${vm.name} --deletion-protection yes --tag guarded=true`);
    await world.run(`backup job set guard --selector guarded=true --pool /vms --schedule '0 0 29 2 *'`);
    await sendUnconfirmed(world, vm, saved);
    const { deletion_protection, custom } = await definitionOf(world, vm);
    assert.ok(
      deletion_protection && custom.some(({ name }) => name === "guarded"),
      "it has lost a protection",
    );
    await world.run("backup job delete guard --yes");
    await world.run(`vm update ${vm.name} --deletion-protection no --remove-tag guarded`);
  }),

  // The file describes an earlier VM of this name, which had other disks in the same places.
  useExportOfNamesake: action(manualVms, async (world, vm) => {
    const saved = await save(world, vm);
    await deleteForGood(world, vm);
    const disks = [...vm.disks.map(({ sizeMiB }) => sizeMiB), 1].map((size) => world.model.newDisk(size));
    const flags = disks.map(({ sizeMiB }) => `--disk size=${sizeMiB}MiB`).join(" ");
    await world.run(`vm create --name ${vm.name} --cpu-model maximum --memory 64MiB ${flags}`);
    const namesake = await world.adopt(vm.name, { disks });
    await world.write(namesake);
    await sendUnconfirmed(world, namesake, saved);
  }),

  // libvirt merges the overlay at the end, as the manual advises.
  useExportUnderOverlay: action(
    (world) => manualVms(world).filter((vm) => vm.snapshots.size === 0 && !hasUefi(vm)),
    async (world, vm) => {
      const virsh = async (args: string): Promise<void> => {
        world.history.push(`virsh ${args}`);
        await world.desk.must(`virsh ${args}`);
      };
      await powerOff(world, vm);
      const saved = await save(world, vm);
      await virsh(`snapshot-create-as ${vm.uuid} external --disk-only`);
      await world.write(vm);
      await sendUnconfirmed(world, vm, saved);
      await world.verify();
      await virsh(`snapshot-delete ${vm.uuid} external`);
    },
  ),
};
