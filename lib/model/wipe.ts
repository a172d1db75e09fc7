// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement } from "./enums.ts";
import { DEVICES_ROOT, isBelow } from "./paths.ts";

/**
 * How a LUN is wiped. `discard` gives its blocks back to the storage system, which decides what they read as
 * afterwards. `zero` makes every block read as zeros.
 */
export const WIPE_MODES = ["discard", "zero"] as const;
export type WipeMode = (typeof WIPE_MODES)[number];

/** A request to wipe a LUN. */
export interface WipeOptions {
  readonly mode: WipeMode;
  /** The most MiB per second, or 0 for no limit. */
  readonly rate: number;
  /** Whether a LUN with a partition table or a label of LVM may be wiped. */
  readonly partitioned: boolean;
}

/** Whether a disk is wiped if that is requested for its VM: it is a managed block device. */
export function isWipedWithVm(
  { path, man }: { readonly path: string; readonly man: DiskManagement },
): boolean {
  return isBelow(path, DEVICES_ROOT) && man === DiskManagement.managed;
}
