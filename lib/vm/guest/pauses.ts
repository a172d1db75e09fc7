// SPDX-License-Identifier: GPL-2.0-or-later
/** Short pauses of a guest. The mark `frozen` in its definition lets Thaws end them after a crash. */
import { markChange, readMark } from "../../domain_xml/marks.ts";
import { DomainState, PausedReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { FaultHook } from "../../std/fault.ts";

/** The text of the mark while the guest's file systems may be frozen. */
export const MAY_BE_FROZEN = "yes";
/** The text of the mark while the guest may be paused, too. */
export const PAUSED = "paused";

/** Dependencies of {@link whilePaused}. */
export interface PauseOptions {
  readonly hypervisor: Pick<Hypervisor, "definition" | "setMetadata" | "state" | "suspend" | "resume">;
  /** Fault point: `guest.paused`. */
  readonly fault?: FaultHook | undefined;
}

/** Pauses a running guest for a task, which also makes QEMU flush its images. Needs the VM's lock. */
export async function whilePaused(o: PauseOptions, uuid: string, task?: () => Promise<void>): Promise<void> {
  const { hypervisor, fault } = o;
  const before = readMark(await hypervisor.definition(uuid), "frozen");
  await hypervisor.setMetadata(uuid, markChange("frozen", PAUSED));
  try {
    await hypervisor.suspend(uuid);
    await fault?.("guest.paused");
    await task?.();
  } finally {
    await endPause(o, uuid);
    await hypervisor.setMetadata(uuid, markChange("frozen", before));
  }
}

/** Resumes a guest, unless something else has paused it, such as an I/O error. Needs the VM's lock. */
export async function endPause({ hypervisor }: PauseOptions, uuid: string): Promise<void> {
  const { state, reason } = await hypervisor.state(uuid);
  if (state === DomainState.paused && reason === PausedReason.user) await hypervisor.resume(uuid);
}
