// SPDX-License-Identifier: GPL-2.0-or-later
/** What has a history: the name of its file, and the order of its figures there. */

export const POOL_FIGURES = ["used", "capacity"] as const;
export const CLUSTER_FIGURES = ["cpu", "memory", "memorytotal", "running", "vms", "hosts"] as const;

export const CLUSTER_KEY = "cluster";
export const VM_PREFIX = "vm.";
const GUEST_PREFIX = `${VM_PREFIX}guest.`;

export function vmKey(uuid: string): string {
  return VM_PREFIX + uuid;
}

/** The slots of a VM's own file are full, so its GuestLoad has another one. */
export function guestKey(uuid: string): string {
  return GUEST_PREFIX + uuid;
}

export function isGuestKey(key: string): boolean {
  return key.startsWith(GUEST_PREFIX);
}

export function hostKey(uuid: string): string {
  return `host.${uuid}`;
}

/** The slots of a host's own file are full, so its memory without the caches has another one. */
export function hostMemoryKey(uuid: string): string {
  return `host.memory.${uuid}`;
}

/** @param host only for a local pool, of which each host has its own */
export function poolKey(id: string, host: string | undefined): string {
  return host === undefined ? `pool.${id}` : `pool.${id}.${host}`;
}
