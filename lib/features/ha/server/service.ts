// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { HaFreeze } from "../../../model/api.gen.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import type { EvictedVm, HaEvent, HaPolicyChange, HaStatus, OwnerPolicy } from "../../../model/cluster/ha.ts";
import { type MessageLike, msg } from "../../../model/message.ts";
import { Job, regularly } from "../../../std/regularly.ts";
import type { CheckDepth } from "../../../storage/drivers/driver.ts";
import type { HaLoop } from "./loop.ts";
import { type HaParts, vmName } from "./observe/parts.ts";
import type { EvictionOrder, HaUseCases } from "./use_cases.ts";
import type { VmSubject } from "../../../vm/interfaces/hooks.ts";

/** How often a host that uses leases looks whether some VM has got high availability. */
const LOOK_MS = 5_000;
/** How often it checks the capacity for a failover. That reads the settings of all hosts. */
const CAPACITY_MS = 15_000;
const CAPACITY_MS_PER_HOST = 1_000;

/**
 * High availability on this host. Until some VM has it, no other HA code is loaded, and a host that
 * uses no leases does not even look.
 */
export class HaService implements HaUseCases, Disposable {
  readonly #o: HaParts;
  readonly #watchers = new Set<(event: HaEvent) => void>();
  readonly #held = new DisposableStack();
  #loop: HaLoop | undefined;

  constructor(parts: HaParts) {
    this.#o = parts;
  }

  /** Begins to watch. Call it once this host has joined the cluster. */
  start(): void {
    const { storage, inventory, log } = this.#o;
    const look = async () => {
      if (storage.leases.member !== undefined && !this.#loop?.isRunning) await this.#discover();
    };
    const failure = "cannot look for VMs with high availability";
    this.#held.use(regularly(LOOK_MS, look, (error) => logPeriodicFailure(log, failure, error)));
    const checkCapacity = async (): Promise<void> => {
      if (this.#loop === undefined || await storage.refusal({ atGlance: true })) return;
      await (await import("./failover_capacity.ts")).reportFailoverCapacity(this.#o);
    };
    this.#held.use(
      new Job(checkCapacity, {
        pauseMs: () => Math.max(CAPACITY_MS, CAPACITY_MS_PER_HOST * [...inventory.hosts()].length),
        onFailure: (error) => logPeriodicFailure(log, "cannot check the capacity for a failover", error),
      }),
    ).runIn(CAPACITY_MS);
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }

  async status(): Promise<HaStatus> {
    if (!this.#loop?.isRunning) await this.#discover();
    this.#loop?.sweepSoon();
    return await this.#loop?.status() ??
      { freeze: (await this.#o.records.freeze())?.order, hosts: [], vms: [] };
  }

  async glance(vm?: string): Promise<HaStatus> {
    const { storage, records } = this.#o;
    if (!await storage.leases.areUsed()) return { hosts: [], vms: [] };
    if (!this.#loop?.isRunning) return await this.status();
    if (vm !== undefined && await storage.refusal() === undefined) await records.read(vm);
    return await this.#loop.status();
  }

  async enable(vm: string, change: HaPolicyChange, mode?: Mode): Promise<string | undefined> {
    const { enable } = await import("./enable.ts");
    const warning = await enable(this.#o, vm, change, mode);
    await this.#discover();
    return warning;
  }

  /** What would speak against {@link enable} once a VM is defined here. */
  async foreseenObjections({ uuid, xml }: VmSubject, policy: OwnerPolicy): Promise<readonly MessageLike[]> {
    const { objections } = await import("./enable.ts");
    return await objections(this.#o, { uuid, xml }, policy, true);
  }

  async disable(vm: string, mode: Mode = {}): Promise<void> {
    const { disable } = await import("./enable.ts");
    await this.#requireStorage(msg`disable high availability for VM "${vmName(this.#o, vm)}"`);
    await disable(this.#o, vm, mode);
    if (!mode.isDryRun) await this.#o.associations?.forget(vm, "ha");
  }

  async freeze(
    { seconds, by, reason }: Parameters<HaUseCases["freeze"]>[0],
    { isDryRun }: Mode = {},
  ): Promise<HaFreeze> {
    const { records, clock, log } = this.#o;
    await this.#requireStorage(msg`freeze high availability`);
    const since = clock();
    const freeze = { since, until: since + 1_000 * seconds, by, reason };
    if (isDryRun) return freeze;
    await records.setFreeze(freeze);
    log.warn("high availability is frozen", { seconds, by, reason });
    return freeze;
  }

  async thaw({ isDryRun }: Mode = {}): Promise<void> {
    const { records, log } = this.#o;
    await this.#requireStorage(msg`thaw high availability`);
    if (isDryRun || await records.freeze() === undefined) return;
    await records.setFreeze(undefined);
    log.info("high availability is thawed");
  }

  async evict(order: EvictionOrder, mode?: Mode): Promise<readonly EvictedVm[]> {
    const { evict } = await import("./evict.ts");
    await this.#discover();
    return await evict(this.#o, await this.#loop?.look(), order, mode);
  }

  watch(watcher: (event: HaEvent) => void): Disposable {
    this.#watchers.add(watcher);
    return { [Symbol.dispose]: () => this.#watchers.delete(watcher) };
  }

  /**
   * Whether VMs wait for a proof that this host is dead, so that it is worth fencing it.
   * @param blindMs for how long the last look counts while the storage does not answer
   */
  wantsFence(host: string, blindMs?: number): boolean {
    return this.#loop?.wantsFence(host, blindMs) ?? false;
  }

  /** Decides now instead of within a second. */
  wake(): void {
    if (this.#loop?.isRunning) this.#loop.run();
  }

  /** Starts the loop if some VM has a record. It ends by itself when none has. */
  async #discover(): Promise<void> {
    const { records, storage } = this.#o;
    await this.#requireStorage(msg`tell which VMs have high availability`, { atGlance: true });
    if (![...(await records.all()).values()].some(({ value, flaw }) => value ?? flaw)) return;
    const { HaLoop } = await import("./loop.ts");
    if (this.#held.disposed) return;
    this.#loop ??= this.#held.use(
      new HaLoop(this.#o, (event) => this.#watchers.forEach((watcher) => watcher(event))),
    );
    if (await storage.leases.areUsed()) this.#loop.run();
  }

  async #requireStorage(what: MessageLike, depth?: CheckDepth): Promise<void> {
    const refusal = await this.#o.storage.refusal(depth);
    if (refusal !== undefined) throw VirtxError.wrap(refusal, msg`Cannot ${what}`);
  }
}
