// SPDX-License-Identifier: GPL-2.0-or-later
import type { Runstate } from "../../model/enums.ts";
import type { Debt, VmFacts } from "./debt.ts";

/** What OwedGuests needs of this host. */
export interface OwingHost {
  /** Aborts when virtxd begins to stop. */
  readonly closing: AbortSignal;
  /** Asks libvirt, and the shared storage if the VM has no running guest here. */
  inspect(vm: string): Promise<VmFacts>;
  /** Calls the listener when a guest changes its state, until disposed. */
  onRunstate(listener: (vm: string, runstate: Runstate) => void): Disposable;
  /** Makes all checks of a start by a user. @param lastCheck may throw to call it off */
  start(vm: string, lastCheck: () => void): Promise<void>;
  /** Ends a guest whose start was called off too late. */
  stop(vm: string): Promise<void>;
  /** First finishes what has to come before the guest writes again. Does nothing unless `isOwed` then. */
  resume(vm: string, isOwed: () => boolean): Promise<void>;
  /** Resolves when the VM's new host has started it, or has taken the debt over. */
  passOn(vm: string, host: string, debt: Debt): Promise<void>;
}
