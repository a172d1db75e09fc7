// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import {
  type Association,
  type AssociationKind,
  associationPhrases,
  associationsText,
  deletionWarnings,
  mattersAt,
  merged,
  missingFrom,
  savedAt,
  type VmTransition,
} from "../../model/association.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { type Effect, EffectList, effectsBetween, type Named, UNKNOWN_EFFECT } from "../../model/effect.ts";
import { errorDetail, errorMessage } from "../../model/error.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { SavedAssociations, SavedEntry } from "../../registry/saved_associations.ts";
import type { Freshness, PlacedVm, VmHooks, VmSubject } from "../interfaces/hooks.ts";
import { PLACEMENT_RULES, STACK_MEMBERSHIP } from "./providers.ts";
import { type VmChange, vmEffects } from "./vm_effects.ts";
import { predictEffects } from "../operations/effect_reports.ts";
import type { VmDeleteOptions } from "../../model/vm.ts";

/** How often {@link VmAssociations.catchUp} tries. Right after a restart, a host has no leases yet. */
const ATTEMPTS = 20;
const UNKNOWN = "cannot tell whether it loses high availability, jobs or forwards";

type Vm = PlacedVm;

/** What each cluster has of its own, and applies to a VM that arrives from a remote. */
const OF_ONE_CLUSTER: readonly string[] = [
  "backup-job",
  "snapshot-job",
  "firewall-group",
  "port-forward",
  "team",
];
type DeletedVm = Vm & Pick<VmDeleteOptions, "pruned">;

export interface VmAssociationsOptions {
  readonly hooks: Pick<VmHooks, "associations" | "teams" | "networks">;
  /** Without it, nothing outlasts a deletion. */
  readonly savedAssociations?: SavedAssociations | undefined;
  readonly monitor: Pick<HostMonitor, "domain">;
  readonly log: Logger;
}

/** A VM that comes back from the trash or a backup, or arrives from a remote. */
export interface Arrival {
  readonly vm: VmSubject;
  readonly by: "restore" | "switchover";
  /** What its backup or its remote says that it had. */
  readonly recorded?: readonly Association[] | undefined;
  /** Its definition in the trash, which may have tags and NICs that its backup lacks. */
  readonly deletedXml?: string | undefined;
}

interface Losses {
  readonly items: readonly Association[];
  readonly warnings: readonly string[];
}

/**
 * Carries what the features have for a VM through its transitions, or names the loss. That never makes the
 * transition itself fail.
 */
export class VmAssociations {
  readonly #o: VmAssociationsOptions;
  readonly #deleting = new Set<string>();
  readonly #attempts = new Map<string, number>();
  /** The entries of this host's VMs, as of the last {@link catchUp}. */
  #own: readonly SavedEntry[] = [];

  constructor(options: VmAssociationsOptions) {
    this.#o = options;
  }

  /** What applies to a VM in this cluster, as far as it matters for a transition. */
  async of(
    vm: Vm,
    transition: VmTransition,
    freshness: Freshness = "fresh",
  ): Promise<readonly Association[]> {
    const lists = [...this.#o.hooks.associations, STACK_MEMBERSHIP, PLACEMENT_RULES]
      .filter(({ kind }) => mattersAt(kind, transition))
      .map(async (provider) =>
        (await provider.list(vm, freshness)).map((item) => ({ kind: provider.kind, ...item }))
      );
    return (await Promise.all(lists)).flat();
  }

  /**
   * What a VM gains and loses by a change, for its plan. A dry run gets them in its answer. A real run has to
   * report them once it has succeeded.
   */
  async effectsOf(change: VmChange): Promise<readonly Effect[]> {
    const associationsOf = (def: Vm["def"], host?: string) =>
      this.of({ uuid: change.uuid, def, host }, "change");
    const found = await vmEffects({ hooks: this.#o.hooks, associationsOf }, change).catch((error) => {
      this.#log(change.uuid, error);
      return [UNKNOWN_EFFECT];
    });
    const { items } = new EffectList().add(found);
    predictEffects(items);
    return items;
  }

  /** The jobs, groups, forwards and teams of this cluster that apply to a VM. Undefined if unknown. */
  async inThisCluster(vm: Vm): Promise<readonly Named[] | undefined> {
    const all = await this.of(vm, "change").catch((error) => void this.#log(vm.uuid, error));
    return all?.filter(({ kind }) => OF_ONE_CLUSTER.includes(kind)).map(({ kind, name }) => ({ kind, name }));
  }

  /**
   * Like {@link effectsOf}, for a VM that leaves this cluster.
   * @param there what the remote's {@link inThisCluster} returns
   */
  async effectsOfSwitchover(vm: Vm, there: readonly Named[] | undefined): Promise<readonly Effect[]> {
    const here = await this.inThisCluster(vm);
    const effects = here && there
      ? effectsBetween({ name: vm.def.name, uuid: vm.uuid }, here, there)
      : [UNKNOWN_EFFECT];
    predictEffects(effects);
    return effects;
  }

  /** For a backup or a remote, with the settings that this cluster could not honour. Undefined if unknown. */
  async toRecord(
    vm: Vm,
    by: Arrival["by"],
    freshness: Freshness,
  ): Promise<readonly Association[] | undefined> {
    try {
      const [has, saved] = await Promise.all([this.of(vm, by, freshness), this.#saved(vm.uuid)]);
      return merged(has, saved.filter(({ settings }) => settings)).map(({ isPinned: _, ...item }) => item);
    } catch (error) {
      this.#log(vm.uuid, error);
    }
  }

  /** The dry run of {@link deleting}. */
  checkDelete(vm: DeletedVm): Promise<readonly MessageLike[]> {
    return this.#warnings(vm, UNKNOWN, async () => deletionWarnings(await this.of(vm, "delete"), vm.pruned));
  }

  /** Saves what would end with a VM, and then deletes it. Needs the VM's lock. @returns warnings */
  async deleting(vm: DeletedVm, remove: () => Promise<void>): Promise<readonly MessageLike[]> {
    const { savedAssociations, monitor } = this.#o;
    let undo: (() => Promise<void> | undefined) | undefined;
    this.#deleting.add(vm.uuid);
    try {
      const warnings = await this.#warnings(
        vm,
        "a restore may not bring back its high availability",
        async () => {
          const [has, before] = await Promise.all([this.of(vm, "delete"), savedAssociations?.of(vm.uuid)]);
          const items = merged(savedAt(has, "delete"), before?.items ?? []);
          if (items.length > 0) {
            await this.#setPending(vm, items);
            undo = () => savedAssociations?.change(vm.uuid, () => before);
          }
          return deletionWarnings(has, vm.pruned);
        },
      );
      await remove();
      return warnings;
    } catch (error) {
      if (monitor.domain(vm.uuid)) await undo?.()?.catch((failure) => this.#log(vm.uuid, failure));
      throw error;
    } finally {
      this.#deleting.delete(vm.uuid);
    }
  }

  /** What a copy does not get. @param recorded see {@link Arrival} */
  checkCopy(original: Vm, copy: Vm, recorded: readonly Association[] = []): Promise<readonly MessageLike[]> {
    return this.#warnings(copy, UNKNOWN, async () => {
      const had = merged(await this.of(original, "copy"), merged(await this.#saved(original.uuid), recorded));
      const lost = had.length === 0 ? [] : missingFrom(await this.of(copy, "copy"), had);
      return lost.length === 0 ? [] : [`the copy does not get ${associationsText(lost)}`];
    });
  }

  /** The dry run of {@link arrived}. */
  checkArrival(arrival: Arrival, freshness: Freshness = "fresh"): Promise<readonly MessageLike[]> {
    return this.#warnings(
      arrival.vm,
      UNKNOWN,
      async () => (await this.#restore(arrival, await this.#had(arrival), DRY_RUN, freshness)).warnings,
    );
  }

  /** Call it before the VM is defined: {@link catchUp} then finishes an arrival that a crash interrupts. */
  async expect(arrival: Arrival): Promise<void> {
    try {
      const { vm, by } = arrival;
      const items = savedAt(await this.#had(arrival), by);
      await this.#setPending(vm, by === "restore" ? merged(await this.#saved(vm.uuid), items) : items);
    } catch (error) {
      this.#log(arrival.vm.uuid, error);
    }
  }

  /** Sets up what a VM had, once it is defined here. Its lock must be free. @returns its losses */
  arrived(arrival: Arrival): Promise<readonly MessageLike[]> {
    return this.#warnings(arrival.vm, UNKNOWN, async () => {
      const had = await this.#had(arrival);
      const { items, warnings } = await this.#restore(arrival, had, {});
      if (had.length > 0) await this.#settle(arrival.vm.uuid, items);
      return warnings;
    });
  }

  /** What this host's VMs had of a kind and could not get here, by VM. */
  lacking(kind: AssociationKind): ReadonlyMap<string, readonly Association[]> {
    return new Map(this.#own.flatMap(({ vm, items, isPending }) => {
      const ofKind = isPending ? [] : items.filter((item) => item.kind === kind);
      return ofKind.length > 0 ? [[vm, ofKind] as const] : [];
    }));
  }

  /** Accepts a loss for good. */
  async forget(vm: string, kind: AssociationKind): Promise<void> {
    await this.#o.savedAssociations?.change(
      vm,
      (now) => now && { ...now, items: now.items.filter((item) => item.kind !== kind) },
    );
  }

  /**
   * Finishes the arrivals that no request has: after a crash or `vm register`.
   * Also forgets the losses that somebody has made up for.
   */
  async catchUp(): Promise<void> {
    const own = (): readonly SavedEntry[] =>
      this.#o.savedAssociations?.cached.filter(({ vm }) => this.#isHere(vm)) ?? [];
    const entries = own();
    for (const { vm } of entries) await this.#catchUp(vm).catch((error) => this.#log(vm, error));
    this.#own = entries.length > 0 ? own() : [];
  }

  async #catchUp(uuid: string): Promise<void> {
    const { savedAssociations, monitor, log } = this.#o;
    const entry = await savedAssociations?.of(uuid);
    const xml = monitor.domain(uuid)?.xml;
    if (entry === undefined || xml === undefined || !this.#isHere(uuid)) return;
    const vm = subjectOf(uuid, xml);
    if (!entry.isPending) {
      const lost = missingFrom(await this.of(vm, "restore", "cached"), entry.items);
      if (lost.length < entry.items.length) await this.#settle(uuid, lost);
      return;
    }
    // It has left the trash as a copy.
    if (vm.def.name !== entry.name) return await this.#settle(uuid, []);
    const { items, warnings } = await this.#restore({ vm, by: "restore" }, entry.items, {});
    const attempts = (this.#attempts.get(uuid) ?? 0) + 1;
    this.#attempts.set(uuid, attempts);
    if (items.some(({ settings }) => settings) && attempts < ATTEMPTS) return;
    for (const reason of warnings) log.warn("a VM has not got back all that it had", { vm: uuid, reason });
    await this.#settle(uuid, items);
  }

  /** A remote knows better than the VM's last deletion here, and that better than a backup. */
  async #had({ vm, by, recorded, deletedXml }: Arrival): Promise<readonly Association[]> {
    if (by === "switchover" && recorded) return recorded;
    const last = deletedXml === undefined ? [] : await this.of(subjectOf(vm.uuid, deletedXml), by);
    return [await this.#saved(vm.uuid), last, recorded ?? []].reduce(merged);
  }

  async #restore(
    { vm, by }: Arrival,
    had: readonly Association[],
    mode: Mode,
    freshness?: Freshness,
  ): Promise<Losses> {
    const missing = had.length === 0 ? [] : missingFrom(await this.of(vm, by, freshness), had);
    const left: Association[] = [];
    const refused = new Map<Association, string>();
    for (const item of missing.filter(({ kind }) => mattersAt(kind, by))) {
      const provider = this.#o.hooks.associations.find(({ kind }) => kind === item.kind);
      if (provider?.restore === undefined) left.push(item);
      const refusal = await provider?.restore?.(vm, item, mode).catch((error) => {
        if (isDefect(error)) throw error;
        return errorMessage(error);
      });
      if (refusal !== undefined) refused.set(item, `${associationsText([item])}: ${String(refusal)}`);
    }
    return {
      items: [...left, ...refused.keys()],
      warnings: [...associationPhrases(left), ...refused.values()].map((phrase) => `it loses ${phrase}`),
    };
  }

  async #saved(vm: string): Promise<readonly Association[]> {
    return (await this.#o.savedAssociations?.of(vm))?.items ?? [];
  }

  async #setPending({ uuid: vm, def: { name } }: Vm, items: readonly Association[]): Promise<void> {
    await this.#o.savedAssociations?.change(vm, () => ({ vm, name, items, isPending: true }));
  }

  /** Keeps only what is lost, unless a deletion has taken the entry over meanwhile. */
  async #settle(vm: string, lost: readonly Association[]): Promise<void> {
    const isLost = ({ kind }: Association): boolean => lost.some((item) => item.kind === kind);
    await this.#o.savedAssociations?.change(
      vm,
      (now) => now && this.#isHere(vm) ? { ...now, items: now.items.filter(isLost), isPending: false } : now,
    );
    this.#attempts.delete(vm);
  }

  #isHere(vm: string): boolean {
    return this.#o.monitor.domain(vm) !== undefined && !this.#deleting.has(vm);
  }

  async #warnings(
    vm: Vm,
    otherwise: string,
    find: () => Promise<readonly string[]>,
  ): Promise<readonly MessageLike[]> {
    try {
      // They name only what the VM itself has or had.
      return (await find()).map(safe);
    } catch (error) {
      this.#log(vm.uuid, error);
      return [msg`${safe(otherwise)}: ${errorDetail(error)}`];
    }
  }

  #log(vm: string, error: unknown): void {
    logFailure(this.#o.log, "warn", "cannot follow what the cluster has for a VM", error, { vm });
  }
}

export function subjectOf(uuid: string, xml: string): VmSubject {
  return { uuid, xml, def: showDomain(uuid, xml).def };
}
