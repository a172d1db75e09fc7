// SPDX-License-Identifier: GPL-2.0-or-later
import type { Hostresources } from "../model/cluster/host.ts";
import type { PlacementRules } from "../model/placement_rules.ts";
import type { MigrationObstacle } from "../model/vm.ts";

/** The resources that a VM needs on a host. */
export interface Demand {
  readonly memoryMiB: number;
  readonly hugepages: boolean;
  readonly vcpus: number;
  /** How much processor time it is expected to use. By default none. */
  readonly mhz?: number | undefined;
  /** Whether it is off and will not start by itself. It then needs no memory, except hugepages. */
  readonly isDormant?: boolean | undefined;
  /** Whether it needs memory that no host counts yet, because it is new or was dormant. */
  readonly isStarting?: boolean | undefined;
  /** Whether an administrator accepts a host that lacks the memory. */
  readonly ignoresMemory?: boolean | undefined;
}

/** What the placement knows of a host. What is undefined is not known, and is not checked. */
export interface PlacementHost {
  readonly uuid: string;
  readonly name: string;
  readonly arch: string;
  /** Logical CPUs. */
  readonly cpus: number;
  /** As the host reports them, with the VMs that it has. */
  readonly resources: Hostresources;
  /** Why it takes no VM at all, as when it is dead or in maintenance. Its VMs then bind no other VM. */
  readonly closed?: MigrationObstacle | undefined;
  /** Whether it only takes the VMs that it already has. */
  readonly isCordoned?: boolean | undefined;
  /** The prototype cannot be checked as well as virtxd, so it comes last. */
  readonly isPrototype?: boolean | undefined;
  readonly tags?: readonly string[] | undefined;
  /** Hosts that may fail together, such as those of a rack. A host without one is a domain by itself. */
  readonly failureDomain?: string | undefined;
  /** Why it could not be asked what it has. That counts like a broken soft rule. */
  readonly unchecked?: string | undefined;
  /** Its networks and bridges, see networkName. */
  readonly networks?: readonly string[] | undefined;
  /** The pools and LUNs that it is known not to reach, by the names that VMs have in `storage`. */
  readonly lacksStorage?: readonly string[] | undefined;
  /** The needs of VMs that it meets now, see model/definition/needs.ts. */
  readonly meets?: readonly string[] | undefined;
}

/** A VM as a member of groups. The inventory knows this much of every VM. */
export interface Resident {
  readonly uuid: string;
  readonly name: string;
  /** The UUID of the host whose resources include it. Empty for a VM that is not defined yet. */
  readonly host: string;
  readonly rules: PlacementRules;
  /** If it is known, room is kept for the VM when a partner of its affinity group moves. */
  readonly memoryMiB?: number | undefined;
}

/** A VM for which a host is sought. What is undefined is not checked. */
export interface PlacementVm extends Resident, Demand {
  readonly memoryMiB: number;
  readonly arch?: string | undefined;
  readonly networks?: readonly string[] | undefined;
  readonly storage?: readonly string[] | undefined;
  readonly needs?: readonly string[] | undefined;
  /** The obstacles of the hosts that do not offer its virtual hardware, by UUID. See offers.ts. */
  readonly lacking?: ReadonlyMap<string, readonly MigrationObstacle[]> | undefined;
  /** Hosts that cannot take it for a reason that only the caller knows, by UUID. */
  readonly refused?: ReadonlyMap<string, MigrationObstacle> | undefined;
  /** A VM that is off needs no new host when its own is lost, and costs nothing to move. */
  readonly isOff?: boolean | undefined;
  /** A rebalancing leaves it alone, since a migration would interrupt long work such as a backup. */
  readonly isBusy?: boolean | undefined;
  /** Why it cannot leave its host at all. */
  readonly bound?: string | undefined;
}

const RULE_CODES: readonly string[] = ["maintenance", "cordon", "tag", "affinity", "anti_affinity", "spread"];

/** Whether an obstacle comes from what people have decided, and not from what a host has or can do. */
export function isRule({ code }: Pick<MigrationObstacle, "code">): boolean {
  return RULE_CODES.includes(code);
}
