// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { markChange, readMark } from "../../domain_xml/marks.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import { DomainState, PausedReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { OperationControl } from "../operations/operation_handle.ts";

/** The text of the mark while the guest may be paused, too. */
const PAUSED = "paused";

/** Dependencies of {@link whileFrozen}. */
export interface FreezeOptions {
  readonly hypervisor: Pick<
    Hypervisor,
    "agents" | "definition" | "liveXml" | "setMetadata" | "state" | "suspend" | "resume"
  >;
  readonly log: Logger;
  /** Fault point: `guest.frozen`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * Runs a short task while the file systems of a guest are frozen. Without an agent, or if that fails, the
 * task runs all the same. The definition has a mark meanwhile, by which {@link thaw} follows after a crash.
 * Needs the VM's lock.
 * @returns what the disks were like
 */
export async function whileFrozen(
  o: FreezeOptions,
  uuid: string,
  task: () => Promise<void>,
  control?: OperationControl,
): Promise<"frozen" | "crash"> {
  const { hypervisor, log, fault } = o;
  if (!hasConnectedAgent(await hypervisor.liveXml(uuid))) return await task().then(() => "crash");
  await hypervisor.setMetadata(uuid, markChange("frozen", "yes"));
  let failure: unknown;
  try {
    await hypervisor.agents.run("freeze", uuid, { kind: "freeze" }).catch((error) => {
      if (isDefect(error)) throw error;
      failure = error;
      control?.warn(`the disks are only crash-consistent: ${errorMessage(error)}`);
    });
    await fault?.("guest.frozen");
    await task();
    return failure === undefined ? "frozen" : "crash";
  } finally {
    // An agent that refuses has frozen nothing, or was told to by another tool. A silent one may still obey.
    const isRefused = failure instanceof VirtxError && failure.kind === "refused";
    await (isRefused ? unmark(o, uuid) : thaw(o, uuid)).catch((error) => {
      logFailure(log, "warn", "cannot thaw a guest yet", error, { vm: uuid });
      control?.warn("its file systems may be frozen until its agent answers again");
    });
  }
}

/**
 * Like {@link whileFrozen}, for a task that captures disks in steps. For more than one the guest is
 * paused as well, so that all show the same instant.
 */
export function whileStill(
  o: FreezeOptions,
  uuid: string,
  steps: number,
  task: () => Promise<void>,
  control?: OperationControl,
): ReturnType<typeof whileFrozen> {
  return whileFrozen(o, uuid, steps < 2 ? task : () => whilePaused(o, uuid, task), control);
}

/** Pauses a running guest for a task, which also makes QEMU flush its images. Needs the VM's lock. */
export async function whilePaused(o: FreezeOptions, uuid: string, task?: () => Promise<void>): Promise<void> {
  const { hypervisor, fault } = o;
  const before = readMark(await hypervisor.definition(uuid), "frozen");
  await hypervisor.setMetadata(uuid, markChange("frozen", PAUSED));
  try {
    await hypervisor.suspend(uuid);
    await fault?.("guest.paused");
    await task?.();
  } finally {
    await resume(o, uuid);
    await hypervisor.setMetadata(uuid, markChange("frozen", before));
  }
}

async function resume({ hypervisor }: FreezeOptions, uuid: string): Promise<void> {
  const { state, reason } = await hypervisor.state(uuid);
  if (state === DomainState.paused && reason === PausedReason.user) await hypervisor.resume(uuid);
}

/** Fails if {@link thaw} would only wait for a hung agent. With the VM's lock, that would delay its stop. */
export async function requireThawable({ hypervisor }: FreezeOptions, uuid: string): Promise<void> {
  const { agents } = hypervisor;
  if (!agents.isSlow(uuid) || readMark(await hypervisor.definition(uuid), "frozen") === PAUSED) return;
  if (hasConnectedAgent(await hypervisor.liveXml(uuid))) await agents.requireAnswer("thaw", uuid);
}

/** Thaws a guest that has the mark of {@link whileFrozen}. Needs the VM's lock. */
export async function thaw(o: FreezeOptions, uuid: string): Promise<void> {
  const { hypervisor } = o;
  if (readMark(await hypervisor.definition(uuid), "frozen") === PAUSED) await resume(o, uuid);
  if (hasConnectedAgent(await hypervisor.liveXml(uuid))) {
    await hypervisor.agents.run("thaw", uuid, { kind: "thaw" });
  }
  await unmark(o, uuid);
}

function unmark({ hypervisor }: FreezeOptions, uuid: string): Promise<void> {
  return hypervisor.setMetadata(uuid, markChange("frozen", undefined));
}
