// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A seeded walk over everything that moves a VM's data. After each step the host must agree with the model,
 * and each change with the dry run that was sent before it.
 * A feature that touches data adds its actions to {@link ACTIONS}, and its promises to `recoverEverything`.
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../../../lib/model/error.ts";
import { print } from "../../../../scripts/progress.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { CliHost } from "../cli_host.ts";
import { DryRunProxy } from "../dry_run_proxy.ts";
import { LabCluster } from "../lab_cluster.ts";
import { TestLab } from "../test_lab.ts";
import { TwoSites } from "../two_sites.ts";
import { BACKUP_ACTIONS, restoreAsCopy } from "./backup_actions.ts";
import { FOLD_ACTIONS } from "./fold_actions.ts";
import { LASTING_ACTIONS } from "./lasting_actions.ts";
import { LIVE_RESTORE_ACTIONS } from "./live_restore_actions.ts";
import { REPLICA_ACTIONS, syncAll } from "./replica_actions.ts";
import { SITE_ACTIONS, switchOver } from "./site_actions.ts";
import { STACK_ACTIONS } from "./stack_actions.ts";
import { STALE_ACTIONS } from "./stale_actions.ts";
import { bootIfUefi, deleteForGood, removeKeptFiles, undelete, VM_ACTIONS } from "./vm_actions.ts";
import { type Course, World } from "./world.ts";

const COMMON_ACTIONS = {
  ...VM_ACTIONS,
  ...BACKUP_ACTIONS,
  ...LIVE_RESTORE_ACTIONS,
  ...FOLD_ACTIONS,
  ...STACK_ACTIONS,
};
const LOCAL_ACTIONS = { ...COMMON_ACTIONS, ...LASTING_ACTIONS, ...STALE_ACTIONS };
/** The model does not follow lasting disks to another site. `roundTripWithOwnFile` takes one there. */
const TWO_SITE_ACTIONS = { ...COMMON_ACTIONS, ...REPLICA_ACTIONS, ...SITE_ACTIONS };
const ACTIONS = { ...LOCAL_ACTIONS, ...TWO_SITE_ACTIONS };

/** What is also done at the remote, to the VMs that have moved there. They begin and end at home. */
const REMOTE_ACTIONS = [
  "start",
  "growDisk",
  "replaceDisk",
  "snapshot",
  "revert",
  "deleteSnapshot",
  "backup",
  "restoreInPlace",
  "deleteBackups",
  "emptyTrash",
  "sync",
  "cutTransfer",
  "switchOver",
  "promoteAndFailBack",
] as const;
const REMOTE = "remote ";

export type ActionName = keyof typeof ACTIONS | `${typeof REMOTE}${typeof REMOTE_ACTIONS[number]}`;

/** The actions that only a walk with a remote has. */
export const REPLICATION_ACTIONS = [
  ...Object.keys({ ...REPLICA_ACTIONS, ...SITE_ACTIONS }),
  ...REMOTE_ACTIONS.map((name) => REMOTE + name),
] as readonly ActionName[];

/** What makes a rarely possible action possible. A walk that waits for the action prefers these. */
const PREPARED_BY: Partial<Record<ActionName, readonly ActionName[]>> = {
  applyEarlierExport: ["backupLasting"],
  applyRemoval: ["applyGrowthAndAddition", "declare", "declareAgain"],
  clone: ["create", "deleteForGood"],
  createForBlue: ["deleteLasting"],
  createForRed: ["deleteLasting"],
  declareAgain: ["prune"],
  deleteBackups: ["backup"],
  deleteKeepingDisk: ["create", "deleteForGood"],
  removeKeptFiles: ["addDisk", "deleteKeepingDisk", "removeDisk"],
  rename: ["create", "deleteForGood"],
  restoreDeleted: ["backup", "deleteForGood"],
  restoreOneDisk: ["addDisk", "backup"],
  revert: ["snapshot"],
  revertDefinition: ["snapshot"],
  revertPastKeptDisk: ["createForBlue"],
  undelete: ["delete"],
  undeleteAfterPathReuse: ["createForBlue"],
  undeleteUnderAnotherName: ["delete"],
  undoRestore: ["restoreInPlace"],
  useExportUnderOverlay: ["create", "deleteForGood"],
  useStaleName: ["backup", "deleteForGood", "create", "useExportOfNamesake"],
};
/** The other steps stay random, in case the preparations alone lead nowhere. */
const PREPARING_SHARE = 0.7;

const PROGRESS_STEPS = 20;
const REPORTED_COMMANDS = 40;
const REPORTED_LOG_LENGTH = 2_000;

export interface WalkOptions {
  readonly seed: number;
  readonly steps: number;
  /** How far it goes on while an action has had no turn. By default, three times its steps. */
  readonly stepsMax?: number;
  /** All by default. */
  readonly actions?: readonly ActionName[];
  /** The actions of the first steps, in order. They need not be among `actions`. */
  readonly opening?: readonly ActionName[];
  /** Lets any action start UEFI VMs. Otherwise they boot only when they are created and finally recovered. */
  readonly startsUefiOften?: boolean;
  /** The share of workflows whose client is killed half-way. */
  readonly killRate: number;
  /** Adds a second cluster, and the actions of replication. */
  readonly hasRemote?: boolean;
}

export interface WalkResult {
  readonly counts: ReadonlyMap<ActionName, number>;
  readonly killedClients: number;
}

/** @throws with the seed, the step and the last commands, if the host departs from the model */
export async function walk(options: WalkOptions): Promise<WalkResult> {
  const { seed, steps, stepsMax = 3 * steps, killRate, startsUefiOften = false, opening = [] } = options;
  await using held = new AsyncDisposableStack();
  const sites = options.hasRemote ? held.use(await TwoSites.up(2)) : undefined;
  const cluster = sites?.hosts ?? held.use(await LabCluster.start(held.use(await TestLab.up({ hosts: 1 }))));
  const course: Course = {
    random: seededRandom(seed),
    killRate,
    startsUefiOften,
    dryRuns: held.use(await DryRunProxy.start(cluster)),
    sites,
    history: [],
    worlds: [],
  };
  const world = new World(await CliHost.set(cluster), 1, course);
  course.worlds.push(world, ...sites ? [new World(sites.desk(2), 2, course)] : []);
  const atBothSites = [...Object.keys(COMMON_ACTIONS), ...REPLICATION_ACTIONS];
  const names = options.actions ?? (sites ? atBothSites : Object.keys(LOCAL_ACTIONS)) as ActionName[];
  const counts = new Map(names.map((name) => [name, 0]));
  let position = "";
  try {
    const goesOn = (step: number) => step <= steps || step <= stepsMax && [...counts.values()].includes(0);
    for (let step = 1; goesOn(step); step++) {
      const name = opening[step - 1] ?? nextAction(world, counts, step > steps);
      position = `step ${step}, ${name}`;
      if (step > opening.length) counts.set(name, (counts.get(name) ?? 0) + 1);
      await world.pick(choicesOf(world, name))();
      await siteOf(world, name).verify();
      if (step % PROGRESS_STEPS === 0) {
        const untried = names.filter((name) => counts.get(name) === 0);
        print(`${step} steps; without a turn: ${untried.join(", ") || "none"}\n`);
      }
    }
    position = "the final recovery";
    for (const vm of world.model.awayVms()) await switchOver(world.remote, vm);
    await syncAll(world);
    if (sites) await recoverCopies(world.remote);
    await recoverEverything(world);
    assert.notEqual(course.dryRuns.compared, 0, "no change was compared with its dry run");
  } catch (error) {
    const commands = world.history.slice(-REPORTED_COMMANDS).join("\n");
    const logs = course.worlds.map(({ daemon }) => daemon.process.output.slice(-REPORTED_LOG_LENGTH)).join(
      "\n",
    );
    throw new Error(
      `Seed ${seed}, ${position}: ${errorMessage(error)}\nAfter:\n${commands}\nLogs:\n${logs}`,
      {
        cause: error,
      },
    );
  }
  return { counts, killedClients: world.killedClients };
}

function siteOf(world: World, name: ActionName): World {
  return name.startsWith(REMOTE) ? world.remote : world;
}

function choicesOf(world: World, name: ActionName): readonly (() => Promise<void>)[] {
  return ACTIONS[name.replace(REMOTE, "") as keyof typeof ACTIONS].choices(siteOf(world, name));
}

/**
 * Favours what was done least, so that an action which is rarely possible gets its turn.
 * @param isWaiting whether the walk only goes on for the actions that have had no turn
 */
function nextAction(world: World, counts: ReadonlyMap<ActionName, number>, isWaiting: boolean): ActionName {
  const possible = [...counts].filter(([name]) => choicesOf(world, name).length > 0);
  const [first, ...others] = [world.pick(possible), world.pick(possible), world.pick(possible)];
  const untried = possible.filter(([, count]) => count === 0);
  if (untried.length > 0) return world.pick(untried)[0];
  const preparations = [...counts].flatMap(([name, count]) => count === 0 ? PREPARED_BY[name] ?? [] : []);
  const preparing = possible.filter(([name]) => preparations.includes(name));
  if (isWaiting && preparing.length > 0 && world.chance(PREPARING_SHARE)) return world.pick(preparing)[0];
  return others.reduce((rarest, other) => other[1] < rarest[1] ? other : rarest, first)[0];
}

/** Brings back each backup and each trash entry, with nothing in their way. */
async function recoverEverything(world: World): Promise<void> {
  const { model } = world;
  const clear = async () => {
    for (const vm of model.vms) await deleteForGood(world, vm);
    await removeKeptFiles(world);
  };
  await clear();
  for (const entry of model.deleted()) {
    await undelete(world, entry);
    assert.ok(model.find(entry.vm.uuid), "nothing keeps it in the trash");
    await world.verify();
    await bootIfUefi(world, entry.vm);
    await clear();
  }
  await recoverCopies(world);
}

async function recoverCopies(world: World): Promise<void> {
  for (const backup of world.model.backups) {
    const copy = await restoreAsCopy(world, backup, "copy");
    await world.verify();
    await bootIfUefi(world, copy);
    await deleteForGood(world, copy);
  }
}
