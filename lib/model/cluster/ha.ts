// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaEvictionItem, HaFreeze, HaVmRestarted } from "../api.gen.ts";
import type { DesiredState } from "./desired_state.ts";
import { DEFAULT_HA_POLICY, type HaPolicy } from "./ha_record.ts";

/** High availability as the API shows it. */

/** Where a VM is restarted. `anywhere`: on any host that can take it. `home`: only on its own host. */
export const HA_CLASSES = ["anywhere", "home"] as const;

/** The highest number in a policy. */
export const HA_NUMBER_MAX = 1_000;

/** How long a freeze may last. One that is forgotten must end by itself. */
export const FREEZE_MAX_S = 7 * 86_400;

/** How long the guests of an isolated host have to shut down: by default, and at most. */
export const GRACE_S = 180, GRACE_MAX_S = 3_600;

/** Whether an isolated host was asked to give a VM up. */
export type EvictedVm = HaEvictionItem;

/** What the owner of a VM has chosen with `virtx ha enable`. */
export interface OwnerPolicy extends HaPolicy {
  readonly class: (typeof HA_CLASSES)[number];
  /** Whether the VM may be restarted after a host without a watchdog, where it can outlive its lease. */
  readonly acceptsNoWatchdog: boolean;
}

export const DEFAULT_OWNER_POLICY: OwnerPolicy = {
  ...DEFAULT_HA_POLICY,
  class: "anywhere",
  acceptsNoWatchdog: false,
};

/** The fields of a policy that a request changes. */
export type HaPolicyChange = { readonly [Field in keyof OwnerPolicy]?: OwnerPolicy[Field] | undefined };

/** A state as people see it. Later versions may add states. Times are UTC milliseconds. */
export interface HaState {
  readonly uuid: string;
  readonly name: string;
  readonly state: string;
  /** When the host that tells first saw this state. */
  readonly since: number;
  /** The reason, or an empty text if all is in order. */
  readonly why: string;
  /** What happens next, or an empty text if nothing does. */
  readonly next: string;
  /** In how many seconds that happens, if it is known. */
  readonly nextin?: number | undefined;
}

/** The last restart of a VM. */
export type HaRestart = HaVmRestarted;

/** A VM with high availability. */
export interface HaVmState extends HaState {
  /** The UUID of the host that is responsible for it. */
  readonly host: string;
  readonly desired: DesiredState;
  readonly policy: OwnerPolicy;
  readonly restarted?: HaRestart | undefined;
}

/** High availability as one host sees it. Without a VM that has it, no host is watched or listed. */
export interface HaStatus {
  readonly freeze?: HaFreeze | undefined;
  /** Why the host that tells cannot judge the others, and restarts nothing. */
  readonly objection?: string | undefined;
  /** How many seconds after its last renewal a host is dead. */
  readonly deadafter?: number | undefined;
  readonly hosts: readonly HaState[];
  readonly vms: readonly HaVmState[];
}

/** That a host or a VM has entered a state. */
export interface HaEvent extends HaState {
  readonly of: "host" | "vm";
  /** The UUID of the host, or of the host that is responsible for the VM. */
  readonly host: string;
}
