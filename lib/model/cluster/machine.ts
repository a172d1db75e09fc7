// SPDX-License-Identifier: GPL-2.0-or-later
/** What identifies a machine. */
export interface Machine {
  /** An id of the installed system, which a copy of the disk shares. Undefined if the system has none. */
  readonly installation?: string | undefined;
  /**
   * The permanent MAC addresses of the network cards, and the world-wide names of the disks with the root
   * file system.
   */
  readonly hardware: readonly string[];
}

/**
 * Whether both are the same machine. One common part is enough, because cards, disks and boards are replaced
 * one at a time. A machine that boots from a copied disk has no part in common with the original. The
 * installation decides if one of the two has no known hardware, as in a container.
 */
export function isSameMachine(a: Machine, b: Machine): boolean {
  if (a.hardware.length === 0 || b.hardware.length === 0) return a.installation === b.installation;
  return a.hardware.some((part) => b.hardware.includes(part));
}
