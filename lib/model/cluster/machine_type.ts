// SPDX-License-Identifier: GPL-2.0-or-later
/** QEMU's machine types. */

/** More vCPUs need x2APIC with interrupt remapping, which only q35 has. */
export const XAPIC_VCPUS_MAX = 255;

/** More vCPUs in one socket need SMBIOS 3, which machine types before 8.1 lack. QEMU 9 enforces that. */
export const SOCKET_VCPUS_MAX = 254;

/** The alias for the chipset of a machine type: pc, q35 or virt. Any other type is its own chipset. */
export function chipsetOf(machine: string): string {
  return /^(?:pc-(?=q35))?(q35|pc|virt)(?:-|$)/.exec(machine)?.[1] ?? machine;
}

/** Orders the types of one chipset: pc-q35-7.2, pc-q35-rhel9.4.0. 0 for a name without a version. */
export function machineVersion(machine: string): number {
  const [, major = 0, minor = 0, patch = 0] = /-(?:rhel)?(\d+)\.(\d+)(?:\.(\d+))?$/.exec(machine) ?? [];
  return 1_000_000 * Number(major) + 1_000 * Number(minor) + Number(patch);
}

/** Replaces an alias by the newest of these types with that chipset, if there is one. */
export function resolveMachine(machine: string, among: Iterable<string> = []): string {
  return [...among].filter((name) => chipsetOf(name) === machine)
    .reduce((newest, name) => machineVersion(name) > machineVersion(newest) ? name : newest, machine);
}
