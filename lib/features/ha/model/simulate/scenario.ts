// SPDX-License-Identifier: GPL-2.0-or-later
import type { HaPolicy } from "../../../../model/cluster/ha_record.ts";
import type { LeaseTiming } from "../../../../model/lease.ts";
import type { PlacementRules } from "../../../../model/placement_rules.ts";
import type { HaSettings } from "../decide/types.ts";
import type { StartRule } from "../../../../model/definition/start_order.ts";

/** A cluster, and what happens to it. Hosts and VMs are known by their names. Times are whole seconds. */

/** What can happen to hosts, with its text in a timeline. All but the last five last for a time. */
export const HOST_EVENTS = {
  "power-cut": "loses its power",
  "network-cut": "is cut off from the other hosts",
  "network-one-way": "hears the other hosts, but they do not hear it",
  "storage-cut": "loses the storage",
  "storage-slow": "waits long for each answer of the storage",
  "host-frozen": "is frozen, but not its watchdog",
  "host-suspended": "is frozen, and so is its watchdog",
  "virtxd-killed": "has its virtxd killed",
  "virtxd-hung": "has its virtxd hang",
  "libvirtd-killed": "has its libvirtd killed",
  "serf-killed": "has its Serf killed",
  "sanlock-hung": "has its sanlock hang",
  "hold-hung": "has its service for holds hang",
  "promises-late": "has its promises arrive late",
  "guests-stuck": "has held guests that do not exit when they are killed",
  "clock-fast": "has a clock that is 1 % fast",
  "clock-slow": "has a clock that is 1 % slow",
  "starts-fail": "fails to start any guest",
  "maintenance": "is in maintenance",
  "shutting-down": "shuts its guests down, and reboots at the end",
  "shutdown": "is shut down cleanly",
  "sanlock-killed": "has its sanlock killed",
  "hold-killed": "has its service for holds killed",
  "clock-jump": "has the clock of its virtxd jump",
  "confirm-dead": "is called dead by an administrator",
  "evict": "is asked through the storage to give its VMs up",
} as const;

/** What can happen to a VM. Only the last four last for a time. */
export const VM_EVENTS = {
  "guest-crash": "crashes",
  "guest-shutdown": "shuts down from within",
  "vm-start": "is started by virtx",
  "vm-stop": "is stopped by virtx",
  "vm-pause": "is paused",
  "vm-migrate": "is migrated by virtx",
  "virsh-start": "is started by virsh",
  "virsh-resume": "is resumed by virsh",
  "virsh-migrate": "is migrated by virsh",
  "ignores-button": "does not shut down when it is asked to",
  "keeps-crashing": "crashes soon after each start",
  "kills-hosts": "resets each host soon after it starts there",
  "cannot-start": "fails to start on any host",
} as const;

export type HostEventKind = keyof typeof HOST_EVENTS;
export type VmEventKind = keyof typeof VM_EVENTS;
export type EventKind = HostEventKind | VmEventKind | "ha-freeze";

/** The events that are over at once. */
export const INSTANT_EVENTS: ReadonlySet<EventKind> = new Set([
  "sanlock-killed",
  "hold-killed",
  "clock-jump",
  "confirm-dead",
  "evict",
  "guest-crash",
  "guest-shutdown",
  "vm-start",
  "vm-stop",
  "vm-pause",
  "vm-migrate",
  "virsh-start",
  "virsh-resume",
  "virsh-migrate",
]);

export interface ScenarioEvent {
  readonly kind: EventKind;
  readonly atS: number;
  /** Undefined if it lasts for ever, or is over at once. */
  readonly forS?: number | undefined;
  /** The hosts to which it happens. For a VM: the target of a migration, or where virsh is used. */
  readonly hosts: readonly string[];
  readonly vm?: string | undefined;
  /** The delay of slow storage or of promises, or the jump of a clock. */
  readonly byS?: number | undefined;
}

export interface ScenarioHost {
  readonly name: string;
  readonly memoryMiB: number;
  /** Its virtxd uses leases, and knows nothing of high availability. */
  readonly isOld: boolean;
}

/** A VM with high availability that runs when the scenario begins. */
export interface ScenarioVm {
  readonly name: string;
  readonly host: string;
  readonly memoryMiB: number;
  readonly policy: HaPolicy;
  readonly startRule?: Pick<StartRule, "order" | "delayMs">;
  readonly rules: PlacementRules;
  /** False if its guest was started before leases were set up. */
  readonly isLeased: boolean;
}

export interface Scenario {
  readonly timing: LeaseTiming;
  readonly settings: HaSettings;
  readonly hasWatchdog: boolean;
  readonly hasFenceDevices: boolean;
  /** How long a host takes from power to a running virtxd. */
  readonly bootS: number;
  readonly hosts: readonly ScenarioHost[];
  readonly vms: readonly ScenarioVm[];
  readonly events: readonly ScenarioEvent[];
}
