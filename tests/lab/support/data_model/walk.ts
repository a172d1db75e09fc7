// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A seeded walk over everything that moves a VM's data. After each step the host must agree with the model.
 * A feature that touches data adds its actions to {@link ACTIONS}, and its promises to `recoverEverything`.
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../../../lib/model/error.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { CliHost } from "../cli_host.ts";
import { LabCluster } from "../lab_cluster.ts";
import { TestLab } from "../test_lab.ts";
import { TwoSites } from "../two_sites.ts";
import { BACKUP_ACTIONS, restoreAsCopy } from "./backup_actions.ts";
import { REPLICA_ACTIONS, verifyReplicas } from "./replica_actions.ts";
import { STACK_ACTIONS } from "./stack_actions.ts";
import { deleteForGood, removeKeptFiles, undelete, VM_ACTIONS } from "./vm_actions.ts";
import { World } from "./world.ts";

const LOCAL_ACTIONS = { ...VM_ACTIONS, ...BACKUP_ACTIONS, ...STACK_ACTIONS };
const ACTIONS = { ...LOCAL_ACTIONS, ...REPLICA_ACTIONS };
export type ActionName = keyof typeof ACTIONS;

const REPORTED_COMMANDS = 40;

export interface WalkOptions {
  readonly seed: number;
  /** It takes up to twice as many while an action has had no turn. */
  readonly steps: number;
  /** All by default. */
  readonly actions?: readonly ActionName[];
  /** The share of workflows whose client is killed half-way. */
  readonly killRate: number;
  /** Adds a second cluster, and the actions of replication. */
  readonly hasRemote?: boolean;
  /** Another version than the one that was built. */
  readonly executable?: string;
}

export interface WalkResult {
  readonly counts: ReadonlyMap<ActionName, number>;
  readonly killedClients: number;
}

/** @throws with the seed, the step and the last commands, if the host departs from the model */
export async function walk(options: WalkOptions): Promise<WalkResult> {
  const { seed, steps, killRate, executable } = options;
  await using held = new AsyncDisposableStack();
  const sites = options.hasRemote ? held.use(await TwoSites.up()) : undefined;
  const cluster = sites?.hosts ??
    held.use(
      await LabCluster.start(held.use(await TestLab.up({ hosts: 1 })), executable ? { executable } : {}),
    );
  const world = new World(await CliHost.set(cluster), cluster.daemon(1), seededRandom(seed), killRate, sites);
  const names = options.actions ?? Object.keys(sites ? ACTIONS : LOCAL_ACTIONS) as ActionName[];
  const counts = new Map(names.map((name) => [name, 0]));
  let position = "";
  try {
    const goesOn = (step: number) => step <= steps || step <= 2 * steps && [...counts.values()].includes(0);
    for (let step = 1; goesOn(step); step++) {
      const name = nextAction(world, counts);
      position = `step ${step}, ${name}`;
      counts.set(name, (counts.get(name) ?? 0) + 1);
      await world.pick(ACTIONS[name].choices(world))();
      await world.verify();
    }
    position = "the final recovery";
    await verifyReplicas(world);
    await recoverEverything(world);
  } catch (error) {
    const commands = world.history.slice(-REPORTED_COMMANDS).join("\n");
    throw new Error(`Seed ${seed}, ${position}: ${errorMessage(error)}\nAfter:\n${commands}`, {
      cause: error,
    });
  }
  return { counts, killedClients: world.killedClients };
}

/** Favours what was done least, so that an action which is rarely possible gets its turn. */
function nextAction(world: World, counts: ReadonlyMap<ActionName, number>): ActionName {
  const possible = [...counts].filter(([name]) => ACTIONS[name].choices(world).length > 0);
  const [first, ...others] = [world.pick(possible), world.pick(possible), world.pick(possible)];
  const untried = possible.filter(([, count]) => count === 0);
  if (untried.length > 0) return world.pick(untried)[0];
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
    await clear();
  }
  for (const backup of model.backups) {
    await restoreAsCopy(world, backup, "copy");
    await world.verify();
    await clear();
  }
}
