// SPDX-License-Identifier: GPL-2.0-or-later
import { MigrationType } from "./enums.ts";
import { COLD_MIGRATION, type VmMigrateOptions } from "./vm.ts";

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
export interface HomelessVm {
  /** Empty for a VM that does not exist yet. */
  readonly uuid: string;
  readonly name: string;
  readonly memory: number;
  /** The reasons of the hosts. */
  readonly reason: string;
}

/** The answer to a {@link WhatIf}, for the worst case. */
export interface CapacityPlan {
  /** Whether all VMs find a host in every case that was tried. */
  readonly fits: boolean;
  /** The names of the lost hosts. */
  readonly lost: readonly string[];
  /** How many VMs need a host, and how many of them find none. */
  readonly vms: number;
  readonly unplaced: number;
  /** The largest VMs without a host. */
  readonly homeless: readonly HomelessVm[];
  /** The highest load of a host afterwards. 1 means fully used. */
  readonly load: number;
  /** How many combinations of lost hosts were tried, and in how many a VM finds no host. */
  readonly cases: number;
  readonly failing: number;
  /** False if there are too many combinations. Then only those of the largest hosts were tried. */
  readonly exhaustive: boolean;
  /** The names of the hosts that could not be asked for their networks and storage. */
  readonly unchecked: readonly string[];
}

/** A migration that evens out the load, or mends a broken rule. */
export interface RebalancingMove {
  /** UUIDs. */
  readonly vm: string;
  readonly source: string;
  readonly target: string;
  readonly name: string;
  /** Its cost: the memory that has to be sent. 0 for a VM that is off. */
  readonly sent: number;
  readonly live: boolean;
  /** Its gain, in words. */
  readonly gain: string;
}

/** Migrations that are to be carried out in this order. */
export interface Rebalancing {
  readonly moves: readonly RebalancingMove[];
  /** The highest load of a host before and after all of them. */
  readonly before: number;
  readonly after: number;
}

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
