// SPDX-License-Identifier: GPL-2.0-or-later
/** Pauses of a guest for a job. OwedGuests ends those that their job cannot end. All need the VM's lock. */
import { DomainState, PausedReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { OwedGuests } from "./owed_guests.ts";

/** Dependencies of the functions that pause a guest. */
export interface PauseOptions {
  readonly hypervisor: Pick<Hypervisor, "state" | "suspend" | "resume">;
  readonly owed: Pick<OwedGuests, "hold" | "owe" | "cancel">;
  /** Fault point: `guest.paused`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * Pauses a running guest for a task, which also makes QEMU flush its images.
 * @param job for messages: `a snapshot`
 */
export async function whilePaused<T>(
  o: PauseOptions,
  uuid: string,
  job: string,
  task: () => Promise<T>,
): Promise<T> {
  using _paused = await beginPause(o, uuid, job);
  try {
    await o.fault?.("guest.paused");
    return await task();
  } finally {
    await endPause(o, uuid);
  }
}

/** Pauses a running guest. Unless {@link endPause} comes first, OwedGuests resumes it after the disposal. */
export async function beginPause(o: PauseOptions, uuid: string, job: string): Promise<Disposable> {
  using held = new DisposableStack();
  held.use(o.owed.hold(uuid, "resume"));
  await o.owed.owe(uuid, { action: "resume", job });
  await o.hypervisor.suspend(uuid);
  return held.move();
}

/** Resumes a guest, unless something else has paused it, such as an I/O error. */
export async function endPause({ hypervisor, owed }: PauseOptions, uuid: string): Promise<void> {
  if (isPausedOnRequest(await hypervisor.state(uuid))) await hypervisor.resume(uuid);
  await owed.cancel(uuid, "resume");
}

/** Whether virDomainSuspend has paused a guest. */
export function isPausedOnRequest(status: { readonly state: number; readonly reason: number }): boolean {
  return status.state === DomainState.paused && status.reason === PausedReason.user;
}
