// SPDX-License-Identifier: GPL-2.0-or-later
import type { Batch, CapacityPlan, RebalancingMove } from "../api.gen.ts";
import { MigrationType } from "../enums.ts";
import { COLD_MIGRATION, type VmMigrateOptions } from "../vm.ts";

/** Questions about the capacity of the cluster, and their answers, named as in JSON. Sizes are in MiB. */

/** VMs that do not exist yet. */
export interface AddedVms {
  readonly count: number;
  readonly vcpus: number;
  readonly memory: number;
}

/** What if hosts were lost, and VMs were added? */
export interface WhatIf {
  /** UUIDs of hosts that are lost. */
  readonly lose: readonly string[];
  /** How many other hosts are lost, whichever is worst. */
  readonly loseany: number;
  readonly add: readonly AddedVms[];
}

/** A VM that no host could take. */
export type HomelessVm = CapacityPlan["homeless"][number];

/** When a rebalancing stops. */
export interface RebalancingLimits {
  readonly moves: number;
  /** By how much a host's load must fall to be worth a migration: 0.05 is five percentage points. */
  readonly gain: number;
}

export const DEFAULT_REBALANCING: RebalancingLimits = { moves: 10, gain: 0.05 };

/**
 * The request for a move. Nothing is urgent, so a guest is not slowed down, and stays if it writes too fast.
 */
export function migrationFor({ target: host, live }: RebalancingMove): VmMigrateOptions {
  const cold = { ...COLD_MIGRATION, host };
  return live
    ? { ...cold, migration_type: MigrationType.live, deadline: 1_800, convergence: ["giveup"] }
    : cold;
}

/** A move may need the room that the one before it makes, so the first failure ends the batch. */
export function batchFor(moves: readonly RebalancingMove[]): Batch {
  const items = moves.map((move) => ({ uuid: move.vm, body: { ...migrationFor(move) } }));
  return { route: "POST /vms/{uuid}/runstate/migrate", items, parallel: 1, stoponerror: true };
}
