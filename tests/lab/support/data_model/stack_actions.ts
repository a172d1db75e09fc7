// SPDX-License-Identifier: GPL-2.0-or-later
/** A stack's file, edited and applied as a pipeline does: always with --yes. */
import assert from "node:assert/strict";
import { DESK } from "../cli_host.ts";
import { action, MAX_DISKS, MAX_SIZE_MIB, powerOff } from "./action.ts";
import type { ModelDisk, ModelVm, TrashEntry } from "./model.ts";
import type { World } from "./world.ts";

const STACK_NAMES = ["app", "db"];
export const APPLY = "apply site.yaml --yes";

type Declaration = Pick<ModelVm, "name" | "disks" | "declared">;

const declaredVms = ({ model }: World) => model.vms.filter(({ declared }) => declared);

async function writeFile(world: World, vms: readonly Declaration[]): Promise<void> {
  // Nobody takes a VM out of the file when it moves to the other site.
  const away = world.model.awayVms().filter(({ declared }) => declared);
  const documents = [...vms, ...away].map(({ name, disks, declared }) => {
    const entries = disks.map(({ key, sizeMiB }) =>
      `{ ${declared?.hasDiskNames ? `name: d${key}, ` : ""}size: ${sizeMiB}MiB }`
    );
    world.history.push(`# site.yaml: ${name} has ${entries.join(", ")}`);
    return `name: ${name}\nmemory: 64MiB\ncpus: { model: maximum }\ndisks: [${entries.join(", ")}]\n`;
  });
  const stdin = ["kind: stack\nname: site\n", ...documents].join("---\n");
  await world.desk.host.exec(["tee", `${DESK}/site.yaml`], { stdin });
}

/**
 * Changes a VM's disks in the file. Without names the file may have several readings: then apply may refuse
 * it, and names must settle that. Any other result than the intended one is a wrong guess.
 */
async function editDisks(world: World, vm: ModelVm, wanted: ModelDisk[]): Promise<void> {
  const others = declaredVms(world).filter((other) => other !== vm);
  const paths = await world.paths(vm);
  await powerOff(world, vm);
  await writeFile(world, [...others, { ...vm, disks: wanted }]);
  const refusal = await world.attempt(APPLY);
  if (refusal !== undefined) {
    assert.ok(!vm.declared?.hasDiskNames, refusal);
    assert.match(refusal, /is ambiguous: add "/);
    await world.verify();
    vm.declared = { hasDiskNames: true };
    await writeFile(world, [...others, vm]);
    await world.run(APPLY);
    return await editDisks(world, vm, wanted);
  }
  for (const [at, disk] of vm.disks.entries()) {
    if (wanted.every(({ key }) => key !== disk.key)) world.model.keptFiles.set(paths[at] ?? "", disk);
  }
  vm.disks = wanted;
  await world.verify();
  await world.write(vm);
}

/** Makes one disk larger than any other, so that the file cannot be read as a mere removal. */
function grown(
  disks: readonly ModelDisk[],
  position: number,
  others: readonly ModelDisk[] = [],
): ModelDisk[] {
  const sizeMiB = Math.max(...[...disks, ...others].map((disk) => disk.sizeMiB)) + 1;
  return disks.map((disk, at) => at === position ? { ...disk, sizeMiB } : disk);
}

function editable(world: World, fits: (count: number) => boolean): readonly ModelVm[] {
  return declaredVms(world).filter(({ disks }) =>
    fits(disks.length) && disks.every(({ sizeMiB }) => sizeMiB < MAX_SIZE_MIB)
  );
}

/** Reverts a prune in version control. */
async function declareAgain(world: World, entry: TrashEntry & { kind: "deleted" }): Promise<void> {
  await writeFile(world, [...declaredVms(world), entry.vm]);
  await world.run(APPLY);
  world.model.trash = world.model.trash.filter((other) => other !== entry);
  world.model.add(entry.vm);
}

export const STACK_ACTIONS = {
  declare: action(
    ({ model }) =>
      STACK_NAMES.filter((name) => !model.isTaken(name) && model.deletedVmsNamed(name).length === 0),
    async (world, name) => {
      const disks = [1, world.pick([1, 2])].map((sizeMiB) => world.model.newDisk(sizeMiB));
      const declared = { hasDiskNames: false };
      await writeFile(world, [...declaredVms(world), { name, disks, declared }]);
      await world.run(APPLY);
      const vm = await world.adopt(name, { disks });
      vm.declared = declared;
      await world.write(vm);
    },
  ),

  applyGrowth: action((world) => editable(world, () => true), (world, vm) => {
    return editDisks(world, vm, grown(vm.disks, world.pick([...vm.disks.keys()])));
  }),

  applyGrowthAndAddition: action((world) => editable(world, (count) => count < MAX_DISKS), (world, vm) => {
    const added = world.model.newDisk(vm.disks.at(-1)?.sizeMiB ?? 1);
    return editDisks(world, vm, [...grown(vm.disks, vm.disks.length - 1), added]);
  }),

  applyRemoval: action((world) => editable(world, (count) => count > 2), (world, vm) => {
    const removed = world.pick(vm.disks.slice(1));
    const left = vm.disks.filter((disk) => disk !== removed);
    return editDisks(world, vm, world.chance(0.5) ? grown(left, left.length - 1, [removed]) : left);
  }),

  prune: action(declaredVms, async (world, vm) => {
    await powerOff(world, vm);
    await writeFile(world, declaredVms(world).filter((other) => other !== vm));
    await world.run(`${APPLY} --prune`);
    world.model.remove(vm);
    world.model.trash.push({ id: await world.newTrashEntry(), kind: "deleted", vm });
  }),

  declareAgain: action(({ model }) => model.deleted().filter(({ vm }) => vm.declared), declareAgain),
};
