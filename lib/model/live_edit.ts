// SPDX-License-Identifier: GPL-2.0-or-later
import type { MessageFields } from "./message.ts";
/**
 * When an update reaches the guest of a VM that runs. The definition always changes at once.
 * - `now`: whatever can be changed in the guest is. The rest follows at its next start.
 * - `next`: all of it follows at its next start.
 * - `now-or-refuse`: nothing changes unless all of it can be changed in the guest.
 */
export const APPLY_MODES = ["now", "next", "now-or-refuse"] as const;
export type ApplyMode = (typeof APPLY_MODES)[number];

/** A difference between a guest and the definition of its VM. */
export interface PendingChange {
  /** The field of the definition: `memory.total`, `disks`. */
  readonly field: string;
  /** What would end the difference, in words: `add disk "/vms/ds/web1/disk1.qcow2"`. */
  readonly what: string;
  /** The path of the disk or the MAC address of the NIC that it changes, if the definition has that. */
  readonly device?: string | undefined;
}

/** One change in an update of a VM that has a guest. */
export interface EditStep extends Omit<PendingChange, "device"> {
  readonly when: "now" | "next";
  /** Why it has to wait for the next start. Missing if it need not. */
  readonly why?: string | undefined;
  readonly why_fields?: MessageFields | undefined;
}
