// SPDX-License-Identifier: GPL-2.0-or-later
/** Why a guest ended without a request. Never rename a released cause. */
export const END_CAUSES = {
  lease_lost: "its host lost its lease on /vms",
  host_down: "its host was reset, rebooted or powered off",
  crashed: "QEMU crashed or was killed, perhaps by the OOM killer",
  signal: "another program sent QEMU a signal",
  panic: "the guest's kernel panicked",
  watchdog: "the guest's watchdog fired",
  io_error: "its storage failed, and its I/O error policy is kill",
  shutdown: "it was shut down from inside or by virsh",
  unknown: "the cause is unknown, because virtxd or libvirt was down",
} as const;
export type EndCause = keyof typeof END_CAUSES;

/** The operation that announces such an end. */
export const END_OPERATION = "VmEnd";

/** How a VM's previous guest ended, if nobody asked for it. */
export interface GuestEnd {
  /** An {@link EndCause}. Later versions may add more. */
  readonly cause: string;
  readonly why: string;
  /** UTC milliseconds. */
  readonly at: number;
  /** Whether the VM is waiting to be restarted. */
  readonly restarts: boolean;
}
