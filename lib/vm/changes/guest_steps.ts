// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { withoutImageDiscard } from "../../domain_xml/devices/image_discard.ts";
import { type Difference, isLive, type LiveAction } from "../../domain_xml/live/difference.ts";
import { MEMORY } from "../../domain_xml/live/memory.ts";
import { differingKeys, guestMemory, hasEnded, planEdit } from "../../domain_xml/live/plan.ts";
import { readHardware } from "../../host/definition.ts";
import { guestOnQemu } from "../../host/exposed_vms.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { type DefectId, hasDefect } from "../../model/engine_defects.ts";
import { VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { FaultHook } from "../../std/fault.ts";
import { headroomOf } from "../../model/cluster/memory_budget.ts";
import { needsActivation } from "../../model/storage/disk_ref.ts";
import { floorSize, formatSize } from "../../model/sizes.ts";
import { msg, safe } from "../../model/message.ts";
import type { Storage } from "../../storage/host/storage.ts";

/** How long a guest has to give a device up, and to reach another amount of memory. */
const REMOVAL_MS = 30_000, MEMORY_MS = 10_000;
const LOOK_MS = 250;
/** libvirt has no error code for it. */
const LOCKED_TRAY = /waiting to open tray|is locked and force was not specified/;
const THROTTLED_THREAD = "its QEMU could crash while the disk has both a limit and an I/O thread";

/** Dependencies of {@link GuestSteps}. Fault point: `update.guest_changed`, after each step. */
export interface GuestStepsOptions {
  readonly hypervisor: Pick<Hypervisor, "liveXml" | "changeGuest" | "driver" | "hypervisorVersion">;
  readonly monitor: Pick<HostMonitor, "uuid">;
  readonly inventory: Pick<Inventory, "host">;
  readonly storage: Pick<Storage, "disks">;
  /** See VmUpdateOptions.forceeject. */
  readonly forcesEject?: boolean | undefined;
  readonly fault?: FaultHook | undefined;
}

/** Plans and carries out the steps by which one guest follows its definition. */
export class GuestSteps {
  readonly #o: GuestStepsOptions;
  readonly #uuid: string;
  readonly #why: string | undefined;

  /** @param why if the guest is not to be changed, the reason */
  constructor(options: GuestStepsOptions, uuid: string, why?: string) {
    this.#o = options;
    this.#uuid = uuid;
    this.#why = why;
  }

  /** See {@link planEdit}. The steps are for the guest as it is now. */
  async plan(before: string, after: string): Promise<readonly Difference[]> {
    const live = await this.#o.hypervisor.liveXml(this.#uuid);
    // A disk is plugged in as a start would give it to the guest.
    const steps = after.includes("unmap") && await this.#hasDefect(live, "qemu_qcow2_discard_race")
      ? planEdit(live, withoutImageDiscard(before), withoutImageDiscard(after))
      : planEdit(live, before, after);
    const isFragile = steps.some(({ throttlesThread }) => throttlesThread) &&
      await this.#hasDefect(live, "qemu_throttled_job");
    return steps.map((step) => {
      if (!isLive(step.remedy) || step.remedy.length === 0 || step.isUrgent) return step;
      const danger = isFragile && step.throttlesThread ? THROTTLED_THREAD : undefined;
      const why = this.#why ?? danger ?? (step.key === MEMORY ? this.#lackOfMemory(live, after) : undefined);
      return why === undefined ? step : { ...step, remedy: why };
    });
  }

  /**
   * Takes those of the steps that are possible now.
   * @throws VirtxError which begins with the step that has failed
   */
  async take(steps: readonly Difference[]): Promise<void> {
    for (const { what, remedy, path = "", isRemoval } of steps) {
      if (!isLive(remedy)) continue;
      try {
        // An earlier step has given the guest its lease.
        await using _active = !isRemoval && needsActivation(path)
          ? await this.#o.storage.disks.activate(path)
          : undefined;
        for (const action of remedy) await this.#act(action);
      } catch (error) {
        // The step says more than the hypervisor's own preface.
        const isOfLibvirt = error instanceof VirtxError && error.libvirt !== undefined;
        throw VirtxError.wrap(isOfLibvirt ? error.cause ?? error : error, msg`cannot ${safe(what)}`);
      }
      await this.#o.fault?.("update.guest_changed");
    }
  }

  /**
   * Reads back whether the guest has what libvirt has accepted for it. Memory takes longer, see
   * {@link awaitMemory}.
   * @returns a warning, if it has not
   */
  async missed(steps: readonly Difference[], definition: string): Promise<string | undefined> {
    const taken = steps.filter(({ key, remedy, isInternal }) =>
      isLive(remedy) && remedy.length > 0 && !isInternal && key !== MEMORY
    );
    if (taken.length === 0) return undefined;
    const differing = differingKeys(await this.#o.hypervisor.liveXml(this.#uuid), definition);
    const missed = taken.filter(({ key }) => differing.has(key)).map(({ what }) => what);
    return missed.length > 0 ? `without effect until its next start: ${missed.join(", ")}` : undefined;
  }

  /**
   * Waits a little until the guest has this much memory. A guest without the drivers never does.
   * @returns a warning, if it has not
   */
  async awaitMemory(mib: number): Promise<string | undefined> {
    if (await this.#until(MEMORY_MS, (live) => guestMemory(live) === mib)) return undefined;
    return `the guest was asked to go to ${formatSize(mib)}, and has not yet; ` +
      "it needs the drivers of the balloon and of virtio-mem";
  }

  async #hasDefect(live: string, defect: DefectId): Promise<boolean> {
    const { hypervisor } = this.#o;
    return hypervisor.driver === "QEMU" &&
      hasDefect(defect, (await guestOnQemu(hypervisor, live)).qemuVersion);
  }

  async #act(action: LiveAction): Promise<void> {
    const sent = action.kind === "update" && this.#o.forcesEject ? { ...action, isForced: true } : action;
    await this.#o.hypervisor.changeGuest(this.#uuid, sent).catch((error) => {
      if (!(error instanceof VirtxError) || !LOCKED_TRAY.test(error.message)) throw error;
      throw new VirtxError(
        error.code,
        msg`the guest has locked the drive; unmount the CD there, or use [virtx vm update --force-eject]`,
      );
    });
    if (await this.#until(REMOVAL_MS, (live) => hasEnded(action, live))) return;
    throw new VirtxError(
      "needs_restart",
      msg`the guest has not released it within ${REMOVAL_MS / 1_000} s, and may still do so; stop the VM
        first`,
    );
  }

  async #until(ms: number, holds: (live: string) => boolean): Promise<boolean> {
    const deadline = performance.now() + ms;
    while (!holds(await this.#o.hypervisor.liveXml(this.#uuid))) {
      if (performance.now() > deadline) return false;
      await delay(LOOK_MS);
    }
    return true;
  }

  #lackOfMemory(live: string, definition: string): string | undefined {
    const { inventory, monitor } = this.#o;
    const more = readHardware(definition).memoryMiB - readHardware(live).memoryMiB;
    const host = inventory.host(monitor.uuid);
    const left = host ? headroomOf(host.resources) : Infinity;
    return more > Math.max(0, left) ? `this host has only ${floorSize(left)} left for VMs` : undefined;
  }
}
