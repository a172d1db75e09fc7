// SPDX-License-Identifier: GPL-2.0-or-later
/** What a job owes a guest that it has stopped or paused, and what follows from the VM's present state. */
import * as z from "zod";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { SHUTDOWN_DEADLINE_S } from "../../model/vm.ts";

export const DebtSchema = z.object({
  /** A suspended guest is owed a start, which resumes it from its saved memory. */
  action: z.enum(["start", "resume"]),
  /** For messages: `a switchover`. */
  job: z.string(),
  /** QEMU's pid, until that guest is known to have ended. */
  guest: z.number().optional(),
  /** Set if the guest was not just asked to end, so that it will, however long its storage hangs. */
  isForced: z.boolean().optional(),
  isSuspended: z.boolean().optional(),
  /** When the guest was first found running after the end of its job, in UTC milliseconds. */
  outlivedAt: z.number().optional(),
  /** Set while a drain migrates the VM, so that its next host starts it. */
  isMoving: z.boolean().optional(),
  /** Set by a drain: whether its user lets the VM stay off during the maintenance. */
  mayStayOff: z.boolean().optional(),
});
export type Debt = Readonly<z.infer<typeof DebtSchema>>;
export type Action = Debt["action"];

/** Where a VM is, and in which state. */
export type VmFacts =
  | { readonly place: "migrating" | "gone" }
  | { readonly place: "elsewhere"; readonly host: string }
  | {
    readonly place: "here";
    readonly runstate: Runstate;
    /** QEMU's pid, if it has one. */
    readonly guest?: number | undefined;
    /** Whether somebody has asked libvirt for its pause or its forced end, unlike an I/O error or a crash. */
    readonly isRequested: boolean;
    readonly isInMaintenance: boolean;
  };

/**
 * - `repay`: start or resume it, here or on its new host.
 * - `forget`: it runs again, or somebody else has taken over.
 * - `watch`: the guest still runs, but may yet obey the request to end.
 * - `wait`: for something that is no problem.
 * - `maintenance`, `unready`: wait for the end of this host's maintenance, or of a start, as a problem.
 */
export type Verdict = "repay" | "forget" | "watch" | "wait" | "maintenance" | "unready";

/** A guest that has ignored a request to shut down for this long after its job is not obeying it. */
const LATE_SHUTDOWN_MS = SHUTDOWN_DEADLINE_S * 1_000;

/** Decides on a debt whose job has ended. @param now UTC milliseconds */
export function judgeDebt(debt: Debt, vm: VmFacts, now: number): Verdict {
  if (vm.place === "migrating") return "wait";
  if (vm.place !== "here") return vm.place === "elsewhere" && debt.isMoving ? "repay" : "forget";
  if (debt.action === "resume") return vm.runstate === Runstate.paused && vm.isRequested ? "repay" : "forget";
  if (OFF.includes(vm.runstate)) {
    // The job has only asked the guest, so this was virsh.
    if (debt.outlivedAt !== undefined && !debt.isForced && vm.isRequested) return "forget";
    if (!vm.isInMaintenance || debt.mayStayOff === false) return "repay";
    return debt.mayStayOff ? "wait" : "maintenance";
  }
  if (debt.guest === undefined) return vm.runstate === Runstate.startup ? "unready" : "forget";
  if (vm.guest !== undefined && vm.guest !== debt.guest) return "forget";
  const isEnding = debt.isForced || vm.runstate === Runstate.terminating;
  return isEnding || now - (debt.outlivedAt ?? now) < LATE_SHUTDOWN_MS ? "watch" : "forget";
}
