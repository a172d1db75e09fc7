// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostCondition } from "../api.gen.ts";

/** The parts that a host can lack while Serf reports it as alive, and Serf itself. */
export const HOST_PARTS = ["serf", "virtxd", "libvirt", "storage"] as const;
export type HostPart = (typeof HOST_PARTS)[number];

/** The faults that a host can report itself. It cannot report that its own virtxd is away. */
export type HostFault = Exclude<HostPart, "virtxd">;

/** Whether the state of the host's VMs is unknown while this condition lasts. */
export function hidesVms({ part }: HostCondition): boolean {
  return part === "virtxd" || part === "libvirt";
}

/** The condition that says that virtxd on the host is away, or undefined if there is none. */
export function virtxdAway(conditions: readonly HostCondition[] = []): HostCondition | undefined {
  return conditions.find(({ part }) => part === "virtxd");
}
