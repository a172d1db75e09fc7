// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { leasesIn } from "../../domain_xml/devices/leases.ts";
import { type Difference, isLive } from "../../domain_xml/live/difference.ts";
import { MEMORY } from "../../domain_xml/live/memory.ts";
import { differingKeys } from "../../domain_xml/live/plan.ts";
import { readHardware } from "../../host/definition.ts";
import type { DefinedDomain, HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { fieldIssue, VirtxError } from "../../model/error.ts";
import { GUEST_LEASES_MAX } from "../../model/lease.ts";
import { leaseKey, vmLeaseKey, volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import type { ApplyMode, EditStep } from "../../model/live_edit.ts";
import { allDisks, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { formatSize } from "../../model/sizes.ts";
import { joined, messageAt, type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import { readyToOpen } from "../ownership/kept_owners.ts";
import { type ChangeOutcome, withWarning } from "../interfaces/use_cases.ts";
import { endUnusedLeases } from "../leases/ended_leases.ts";
import { type ChangePlan, withMoreLeases } from "./change_plan.ts";
import {
  beforeGrowth,
  growAll,
  growingDisks,
  growInGuest,
  growOnStorage,
  type Growth,
  isDeviceGrowth,
} from "./disk_growth.ts";
import { GuestSteps, type GuestStepsOptions } from "./guest_steps.ts";
import { type DefinitionObstacle, requireNone } from "./obstacles.ts";
import { vlanProblem } from "./vlan_support.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { firstLeases } from "../leases/first_leases.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { whyUnleasable } from "../leases/volume_leases.ts";
import type { PauseOptions } from "../owed/pauses.ts";

/** Dependencies of {@link GuestEdit}. */
export interface GuestEditOptions extends GuestStepsOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: Pick<HostMonitor, "uuid" | "context">;
  readonly hooks: VmHooks;
  readonly owed: PauseOptions["owed"];
  readonly storage: Pick<Storage, "disks" | "layers" | "leases" | "network" | "paths" | "reach">;
  readonly attachments: {
    hotplug(
      vm: DefinedDomain,
      paths: readonly string[],
      keys: readonly string[],
      what: MessageLike,
      mode?: Mode,
    ): Promise<string>;
  };
  readonly work: { requireOpen(what: MessageLike): void };
  readonly log: Logger;
  readonly health?: Health | undefined;
}

/** The change of the definition in which a guest takes part. */
export interface DefinitionChange {
  readonly plan: ChangePlan & { readonly oldXml: string; readonly newXml: string };
  /** Holds the leases that the VM loses. */
  readonly holdLeases: () => Promise<AsyncDisposable>;
  readonly apply: (plan: ChangePlan) => Promise<ChangeOutcome>;
}

/**
 * What one update does to a guest that runs. The definition is changed as for a VM that is off, in the
 * journal. The guest gives devices up before that, and gets everything else after it. So the definition,
 * which other hosts read, has all disks of the guest at every moment.
 *
 * If a step fails, the guest follows the old definition again. After a crash the journal settles the
 * definition alone, and what the guest has beyond it or lacks is pending.
 */
export class GuestEdit {
  /** The wanted definition, with the sizes that the disks have so far. */
  readonly def: Vmdef;
  readonly #o: GuestEditOptions;
  readonly #domain: DefinedDomain;
  readonly #mode: ApplyMode;
  readonly #live: string;
  readonly #growing: readonly Growth[];
  readonly #steps: GuestSteps;

  private constructor(
    o: GuestEditOptions,
    domain: DefinedDomain,
    { mode, live, def, growing }: { mode: ApplyMode; live: string; def: Vmdef; growing: readonly Growth[] },
  ) {
    this.def = beforeGrowth(def, growing);
    this.#o = o;
    this.#domain = domain;
    this.#mode = mode;
    this.#live = live;
    this.#growing = growing;
    this.#steps = new GuestSteps(o, domain.uuid, whyUntouched(domain, mode));
  }

  /** Needs the VM's lock. */
  static async begin(
    o: GuestEditOptions,
    domain: DefinedDomain,
    def: Vmdef,
    mode: ApplyMode,
  ): Promise<GuestEdit> {
    const live = await o.hypervisor.liveXml(domain.uuid);
    const growing = whyUntouched(domain, mode) === undefined ? await growingDisks(o.storage, live, def) : [];
    for (const disk of growing.filter(isDeviceGrowth)) await o.storage.disks.resize(disk, DRY_RUN);
    return new GuestEdit(o, domain, { mode, live, def, growing });
  }

  /** When each change would reach the guest, and what prevents the update. Changes nothing. */
  async preview(
    oldXml: string,
    newXml: string,
  ): Promise<{ readonly steps: readonly EditStep[]; readonly obstacles: readonly DefinitionObstacle[] }> {
    const steps = await this.#steps.plan(oldXml, newXml);
    const growths = this.#growing.map(({ path, size }): EditStep => {
      return {
        field: "disks",
        what: `resize disk "${path}" to ${formatSize(size)}, permanently`,
        when: "now",
      };
    });
    const all = [...told(steps), ...growths];
    const inOrder = ["now", "next"].flatMap((time) => all.filter(({ when }) => when === time));
    return { steps: inOrder, obstacles: this.#obstacles(steps, await this.#newLeases(steps, newXml)) };
  }

  /** The dry run of plugging in the disks of a change that has no obstacles. @throws as {@link carryOut} */
  async checkHotplug(oldXml: string, newXml: string): Promise<void> {
    const steps = await this.#steps.plan(oldXml, newXml);
    await this.#pluggable(newXml, steps, await this.#newLeases(steps, newXml), DRY_RUN);
  }

  /**
   * Carries the change out.
   * @throws VirtxError needs_restart; what the change throws; why the guest cannot follow
   */
  async carryOut(
    { plan, holdLeases, apply }: DefinitionChange,
    control?: OperationControl,
  ): Promise<ChangeOutcome> {
    const { hypervisor } = this.#o;
    const { uuid } = this.#domain;
    const planned = await this.#steps.plan(plan.oldXml, plan.newXml);
    const keys = await this.#newLeases(planned, plan.newXml);
    requireNone(this.#obstacles(planned, keys), this.#what);
    const leased = withMoreLeases(plan, keys);
    let [defined, steps] = [leased.newXml, planned];
    let outcome: ChangeOutcome, failure: unknown;
    try {
      await using held = new AsyncDisposableStack();
      outcome = await apply({
        ...leased,
        confirm: async (recorded) => {
          await plan.confirm?.(recorded);
          await this.#take(planned.filter(({ isRemoval }) => isRemoval));
          held.use(await holdLeases());
        },
        verify: async () => {
          defined = await hypervisor.definition(uuid); // with the addresses that libvirt has chosen
          steps = await this.#steps.plan(plan.oldXml, await this.#pluggable(defined, planned, keys));
          requireNone(this.#obstacles(steps, keys), this.#what);
          await this.#take(steps).catch(async (error) => {
            failure = error;
            // A new disk can only be deleted again if the guest does not have it.
            await this.#follow(defined, plan.oldXml, ({ isRemoval }) => isRemoval === true);
            throw error;
          });
        },
      });
    } catch (error) {
      if (await hypervisor.definition(uuid).catch(() => "") === plan.oldXml) {
        await this.#follow(defined, plan.oldXml, () => true);
        await endUnusedLeases(this.#o, uuid, keys);
      }
      throw error;
    }
    if (failure !== undefined) {
      const kept =
        msg`The new definition stays, because the guest keeps a new disk; vm get shows what is pending`;
      throw VirtxError.wrap(failure, kept);
    }
    return (await this.#finish(steps, defined, control)).map((text) => text && safe(text)).reduce(
      withWarning,
      outcome,
    );
  }

  get #what(): MessageLike {
    return msg`change VM "${this.#domain.summary.name}"`;
  }

  /** @param keys the leases that the guest gets */
  #obstacles(steps: readonly Difference[], keys: readonly string[]): readonly DefinitionObstacle[] {
    const unleasable = whyUnleasable(
      this.#live,
      gainedFiles(steps),
      keys.includes(vmLeaseKey(this.#domain.uuid)),
    );
    if (unleasable) {
      return [{
        code: "needs_restart",
        field: "vmdef.disks",
        ...withFields("message", msg`${safe(unleasable)}; stop the VM first`),
      }];
    }
    return steps.flatMap(
      ({ key, field, what, remedy, isRemoval, isInternal, path }): DefinitionObstacle[] => {
        const untaggable = isLive(remedy) && !isRemoval && this.#vlanProblem(key);
        if (untaggable) {
          return [{
            code: "conflict",
            ...fieldIssue("vmdef.nets", msg`cannot ${safe(what)}: ${safe(untaggable)}`),
          }];
        }
        if (isLive(remedy) || isInternal) return [];
        // Another VM could get a disk that is in no definition, or somebody could delete it.
        const isNeeded = this.#mode === "now-or-refuse" || (isRemoval && path !== undefined);
        const message = msg`cannot ${safe(what)} now: ${safe(remedy)}; stop the VM first`;
        return isNeeded
          ? [{ code: "needs_restart", field: `vmdef.${field}`, ...withFields("message", message) }]
          : [];
      },
    );
  }

  /** @param key that of a step, which may be about a NIC */
  #vlanProblem(key: string): MessageLike | undefined {
    const { nets, vlanid, firmware } = this.def;
    const net = nets.find(({ mac }, at) => key === `net ${mac || at}`);
    return net && vlanProblem(net, vlanid, this.#o.monitor.context(firmware));
  }

  /** The leases of the volumes and managed disks that the guest gets, if it needs leases and has room. */
  async #newLeases(steps: readonly Difference[], newXml: string): Promise<readonly string[]> {
    const present = leasesIn(this.#live);
    const paths = gainedFiles(steps);
    if (!present.isGuarded) {
      // A lease that the definition has already is no step of this change, so the guest would not get it.
      if (paths.length === 0 || leasesIn(newXml).isGuarded) return [];
      const written = disksOf(newXml)?.filter((path) => paths.includes(path)) ?? paths;
      return await firstLeases(this.#o, { uuid: this.#domain.uuid, live: this.#live }, written);
    }
    // Other tools may have defined it without its leases, and nothing else locks a volume.
    if (!leasesIn(newXml).isGuarded) return volumeLeaseKeys(paths);
    const managed = allDisks(this.def).filter((disk) => ownsStorage(disk) && paths.includes(disk.path))
      .flatMap(({ path }) => leaseKey(path) ?? []);
    const keys = [...volumeLeaseKeys(paths), ...managed].filter((key) =>
      !leasesIn(newXml).keys.includes(key)
    );
    return keys.slice(0, Math.max(0, GUEST_LEASES_MAX - present.keys.length - present.foreign));
  }

  /**
   * Does for the files that the guest gets what a start would do.
   * @returns the definition from which they are plugged in
   */
  async #pluggable(
    xml: string,
    steps: readonly Difference[],
    keys: readonly string[],
    mode?: Mode,
  ): Promise<string> {
    if (steps.some(({ field, isRemoval }) => field === "nets" && !isRemoval)) {
      await this.#o.hooks.networks?.admit(this.#domain.uuid, xml, msg`Cannot ${this.#what}`, mode);
    }
    const paths = gainedFiles(steps);
    if (paths.length === 0) return xml;
    return await this.#o.attachments.hotplug(
      { ...this.#domain, xml },
      paths,
      keys,
      msg`Cannot ${this.#what}`,
      mode,
    );
  }

  async #take(steps: readonly Difference[]): Promise<void> {
    await this.#steps.take(steps).catch((error) => {
      throw VirtxError.wrap(error, msg`Cannot ${this.#what}`);
    });
  }

  /**
   * Takes back as much of a change as the guest allows. The rest is pending. Where the guest differed from
   * the old definition before, it is left alone: it never had what that says.
   */
  async #follow(changed: string, old: string, isWanted: (step: Difference) => boolean): Promise<void> {
    const { hypervisor, log } = this.#o;
    const { uuid } = this.#domain;
    const note = (error: unknown) =>
      logFailure(log, "warn", "a guest keeps a part of a failed change", error, { vm: uuid });
    try {
      if (!await hypervisor.isActive(uuid)) return;
      const pending = differingKeys(this.#live, old);
      const planTo = async (xml: string) =>
        (await this.#steps.plan(changed, xml)).filter((step) => !pending.has(step.key) && isWanted(step));
      const hasFiles = gainedFiles(await planTo(old)).length > 0;
      const wanted = hasFiles ? await readyToOpen(this.#o, { uuid, xml: old }, msg`Cannot continue`) : old;
      for (const step of await planTo(wanted)) {
        const isDone = await this.#steps.take([step]).then(() => true, note);
        // A disk must not stay or come back without its lease.
        if (!isDone && step.field === "disks") return;
      }
    } catch (error) {
      note(error);
    }
  }

  /** What follows when the change is in force. Returns the warnings. */
  async #finish(
    steps: readonly Difference[],
    defined: string,
    control?: OperationControl,
  ): Promise<readonly (MessageLike | undefined)[]> {
    await growAll(this.#o, this.#domain.uuid, this.#growing, async (disk) => {
      if (isDeviceGrowth(disk)) await growOnStorage(this.#o.storage, disk, control);
      await growInGuest(this.#o, this.#domain.uuid, disk);
    });
    const isResized = steps.some(({ key, remedy }) => key === MEMORY && isLive(remedy));
    const later = told(steps).filter(({ when }) => when === "next")
      .map((step) => safe(this.#mode === "next" ? step.what : msg`${step.what} (${messageAt(step, "why")})`));
    return [
      // The guest may end at any time, which does not undo the change.
      isResized
        ? await this.#steps.awaitMemory(readHardware(defined).memoryMiB).catch(() => undefined)
        : undefined,
      await this.#steps.missed(steps, defined).catch(() => undefined),
      later.length > 0 ? msg`at its next start: ${joined(later, ", ")}` : undefined,
    ];
  }
}

/** A guest that is paused holds no leases, and gives no device up. */
function whyUntouched({ runstate }: DefinedDomain, mode: ApplyMode): string | undefined {
  if (mode === "next") return "the request is for the next start";
  return runstate === Runstate.running ? undefined : "the guest is paused";
}

/** The files that the guest opens by these steps. */
function gainedFiles(steps: readonly Difference[]): readonly string[] {
  return steps.flatMap(({ path, remedy, isRemoval }) => isRemoval || !isLive(remedy) ? [] : path ?? []);
}

function told(steps: readonly Difference[]): readonly EditStep[] {
  return steps.filter(({ isInternal }) => !isInternal).map(({ field, what, remedy }) =>
    isLive(remedy)
      ? { field, what, when: "now" }
      : { field, what, when: "next", ...withFields("why", remedy) }
  );
}
