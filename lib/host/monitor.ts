// SPDX-License-Identifier: GPL-2.0-or-later
import { readStartLimits, type StartLimits } from "./start_limits.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import type { DomainContext } from "../domain_xml/mod.ts";
import { pathOfDisk } from "../domain_xml/writable_disks.ts";
import { LifecycleEvent, StoppedDetail } from "../libvirt/bindings/constants.ts";
import type { DomainEvent, HypervisorEvent } from "../libvirt/bindings/events.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import type { DomainStats } from "../libvirt/bindings/stats.ts";
import { isArriving } from "../libvirt/calls/printing.ts";
import { isDrill } from "../model/storage/drill.ts";
import { delay } from "../std/delay.ts";
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { logFailure } from "../diagnostics/defect.ts";
import { enumName, type Firmware, HostState } from "../model/enums.ts";
import { isAway, isNotFound, VirtxError } from "../model/error.ts";
import type { Host } from "../model/cluster/host.ts";
import { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Mutex } from "../std/mutex.ts";
import { Job } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Libc } from "../posix/libc.ts";
import { Coalescer } from "../std/coalescer.ts";
import { type BridgeOptions, bridgesOf, isBridge, isSwitch, uplinksOf } from "./bridges.ts";
import { type Definition, readDefinition, withheldDefinition } from "./definition.ts";
import { DefinitionFiles } from "./definition_files.ts";
import { hostResources, type HostSample, withReservations } from "./figures.ts";
import { reportMemoryProblems } from "./memory_problems.ts";
import { FlawedDefinitions } from "./flawed_definitions.ts";
import { isActive, type LocalDomain, LocalDomains, type Moment } from "./local_domains.ts";
import { blankLocalHost, type DomainTypeSetting, learnLocalHost, type LocalHost } from "./local_host.ts";
import { GuestEnds } from "./guest_ends.ts";
import { IoErrors, type IoErrorsOptions, type IoPause } from "./io_errors.ts";
import { parseCpuTimes, parseMeminfo } from "./proc.ts";
import type { PauseTimes } from "./pause_times.ts";
import { isPausedByIoError, runstateAfter, runstateOf, tellsIoError } from "./runstate.ts";
import { HostUsage } from "./usage.ts";
import type { DiskSizes } from "./vm_figures.ts";
import { type KernelMemory, readKernelMemory } from "./kernel_memory.ts";
import { type LedgerVm, MemoryLedger } from "./memory_ledger.ts";
import type { ShutdownMark } from "./shutdown_mark.ts";

export type { DefinedDomain, LocalDomain } from "./local_domains.ts";

/** Dependencies of {@link HostMonitor}. */
export interface HostMonitorOptions {
  readonly hypervisor: Hypervisor;
  readonly inventory: Inventory;
  readonly libc: Libc;
  readonly domainType: DomainTypeSetting;
  /** Receives reports of definitions that cannot be parsed. */
  readonly health?: Health | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  /** The interval between two samples of the figures. */
  readonly sampleIntervalMs: number;
  /** See {@link DefinitionFiles}. Without it, definitions are compared after each sample. */
  readonly definitionDirectory?: string | undefined;
  readonly shutdownMark?: Pick<ShutdownMark, "isSet"> | undefined;
}

/** Lifecycle events after which the definition may have changed, or the domain may be gone. */
const REDEFINING: readonly number[] = [
  LifecycleEvent.defined,
  LifecycleEvent.undefined,
  LifecycleEvent.stopped,
];

/** The minimum pause after a comparison of all definitions, as a multiple of its duration. */
const COMPARISON_REST = 10;
/** How often all domains are read although nothing hints at a change. */
const FULL_CHECK_MS = 3_600_000;

/** How long libvirt may be away while this starts, and how often it is asked then. */
const RESTART_MS = 10_000, RETRY_MS = 500;
/** How long to wait for the name of a domain whose definition libvirt does not return. */
const GLIMPSE_MS = 2_000;
/** How long a caller of {@link HostMonitor.expectRefresh} may leave a definition unread. */
const REFRESH_MS = 500;

/** The state of all domains at one time. */
interface Look {
  /** The time before libvirt was asked. */
  readonly asked: Moment;
  /** The same on the monotonic clock. */
  readonly atMs: number;
  readonly host: HostSample;
  readonly kernelMemory: KernelMemory;
  readonly domains: readonly DomainStats[];
  /** Whether the domains that are off were left out. */
  readonly activeOnly: boolean;
}

/** The state of all domains with their definitions, which were requested at the same time. */
interface FullLook extends Look {
  readonly definitions: ReadonlyMap<string, Definition>;
  /** Substitutes for definitions that libvirt does not return now. */
  readonly withheld: ReadonlyMap<string, Definition>;
}

/**
 * Keeps the inventory equal to this host and its libvirt. It has four sources:
 * - Events change a run state at once, or make it read one domain again (definition and state).
 * - Samples provide the figures, and the disks that guests have. If a sample shows a
 *   domain in a different state than the events, the domain is read again, unless news of it arrived during
 *   the sample. Domains that are off are only sampled after a change.
 * - Some changes cause no event (virsh attach-disk --config). So if libvirt has saved any definition, all are
 *   compared after the next sample. A domain that differs is read again.
 * - Everything is read at the start, and whenever libvirt comes back.
 *
 * While libvirt is away, everything stays as it was, see {@link staleSince}.
 */
export class HostMonitor implements AsyncDisposable {
  /** What the samples have shown. */
  readonly usage: HostUsage;
  readonly memory: MemoryLedger = new MemoryLedger(() => this.#here.domains.demands());
  readonly #o: HostMonitorOptions;
  readonly #stopped = new AbortController();
  readonly #readings = new Coalescer<string>((uuid) => this.#read(uuid));
  /** Domains that could not be read, to be tried again. */
  readonly #unread = new Set<string>();
  /** See {@link expectRefresh}. */
  readonly #expected = new Map<string, ReturnType<typeof setTimeout>>();
  /** Those of them whose block jobs have had events, which one sample covers at the end. */
  readonly #unsampled = new Set<string>();
  /** Makes an event wait while everything is read, so that it is applied on top of the result. */
  readonly #turns = new Mutex();
  readonly #sampling = new Mutex();
  readonly #samples = new Coalescer<"all">(() => this.sample());
  readonly #saves = new Coalescer<"all">(() => this.#readSaved());
  /** Whether libvirt may have managed saves that are not known. */
  #savesUnread = false;
  readonly #listeners = new Set<() => void>();
  readonly #eventListeners = new Set<(event: DomainEvent) => void>();
  readonly #ioErrors: IoErrors;
  readonly #ends = new GuestEnds();
  readonly #sampler = new Job(() => this.#poll(), {
    pauseMs: () => this.#o.sampleIntervalMs,
    onFailure: (error) => logFailure(this.#o.log, "warn", "sample failed", error),
  });
  #compareAt = 0;
  #poolOf: IoErrorsOptions["poolOf"];
  /** The stamp of libvirt's files before the last complete comparison, and when that ended. */
  #compared: { readonly stamp: string; readonly at: Moment } | undefined;
  #revision = 0;
  /** The revision before the last sample of all domains. */
  #sampledRevision = -1;
  #state: { host: LocalHost; readonly domains: LocalDomains } | undefined;
  #before: HostSample | undefined;
  #staleSince: number | undefined;
  #lockid = 0;
  /** What {@link reportMemory} has last looked at. */
  #reported: { readonly host: Host; readonly revision: number } | undefined;

  constructor(options: HostMonitorOptions) {
    this.#o = options;
    const { hypervisor, health = new Health(), clock, log } = options;
    this.usage = new HostUsage(clock, options.sampleIntervalMs);
    const failed = async (uuid: string) => {
      const errors = await hypervisor.diskErrors(uuid);
      const xml = this.#here.domains.definition(uuid)?.xml ?? "";
      return errors.map(({ disk, isFull }) => ({
        disk: ifReadable(() => pathOfDisk(xml, disk)) ?? disk,
        isFull,
      }));
    };
    this.#ioErrors = new IoErrors({ health, failed, poolOf: (path) => this.#poolOf?.(path), clock, log });
  }

  /** Lets problems name the pool of a disk. The storage is opened after this monitor. */
  locatePools(poolOf: IoErrorsOptions["poolOf"]): void {
    this.#poolOf = poolOf;
  }

  /**
   * Resolves once the inventory contains this host and all its VMs. From then on it is kept up to date, until
   * disposed. The signal ends the wait.
   * @throws {VirtxError} the error of libvirt
   */
  async start(signal: AbortSignal): Promise<void> {
    const { inventory } = this.#o;
    const began = performance.now();
    const [host, everything] = await this.#firstLook(signal);
    signal.throwIfAborted();
    const flaws = new FlawedDefinitions(this.#o.health ?? new Health(), this.#o.log);
    const domains = new LocalDomains(
      host.uuid,
      inventory,
      (uuid, definition) => flaws.note(uuid, definition),
    );
    this.#state = { host, domains };
    this.#takeAll(everything);
    signal.throwIfAborted();
    this.#sampler.runIn(this.#o.sampleIntervalMs);
    inBackground(this.#followEvents());
    const ms = Math.round(performance.now() - began);
    this.#o.log.info("monitoring", {
      host: host.uuid,
      name: host.def.name,
      domains: [...this.domains()].length,
      ms,
    });
  }

  /** Instead of {@link start}: shows a host of which only this is known, and never asks libvirt. */
  standIn(uuid: string, name: string): void {
    const { inventory, libc, clock } = this.#o;
    const host = blankLocalHost(uuid, name);
    this.#state = { host, domains: new LocalDomains(uuid, inventory, () => {}) };
    this.#staleSince = clock();
    const sample = {
      cpu: parseCpuTimes(libc.readKernelFile("/proc/stat")),
      memory: parseMeminfo(libc.readKernelFile("/proc/meminfo")),
    };
    const resources = hostResources(host.capacity, undefined, sample, []);
    inventory.putHost({ uuid, def: host.def, cstate: HostState.active, lockid: 0, resources, ts: clock() });
  }

  /** The UUID of this host in libvirt. */
  get uuid(): string {
    return this.#here.host.uuid;
  }

  /** The clock of one CPU. 0 if it is unknown. */
  get mhz(): number {
    return this.#here.host.capacity.mhz;
  }

  /**
   * Since when libvirt has been away and the inventory outdated, in UTC milliseconds, or undefined if libvirt
   * is there.
   */
  get staleSince(): number | undefined {
    return this.#staleSince;
  }

  /** Whether this host is shutting down. No guest may start then, and none ends on purpose. */
  get isShuttingDown(): boolean {
    return this.#o.shutdownMark?.isSet ?? false;
  }

  /** Grows whenever a domain may have changed, other than in its figures. */
  get revision(): number {
    return this.#revision;
  }

  /** A domain of this host. Does not ask libvirt. */
  domain(uuid: string): LocalDomain | undefined {
    return this.#here.domains.get(uuid);
  }

  /** Whether a VM is off with a managed save image. Does not ask libvirt. */
  hasManagedSave(uuid: string): boolean {
    return this.#o.inventory.claimsOf(this.uuid).get(uuid)?.managedsave === true;
  }

  /** The guests that QEMU has paused because of an I/O error, by UUID. Does not ask libvirt. */
  get ioPauses(): ReadonlyMap<string, IoPause> {
    return this.#ioErrors.pauses;
  }

  /** How the guests have ended while this was watching. */
  get ends(): Omit<GuestEnds, "hear"> {
    return this.#ends;
  }

  /** See {@link IoErrors.watch}. */
  onIoPause(paused: (uuid: string) => void): Disposable {
    return this.#ioErrors.watch(paused);
  }

  /** See {@link IoErrors.remember}. Call it once this has started. */
  async rememberIoPauses(times: PauseTimes): Promise<void> {
    await this.#ioErrors.remember(times);
  }

  /** See {@link LocalDomains.guestDisks}. */
  guestDisks(uuid: string): readonly string[] | undefined {
    return this.#here.domains.guestDisks(uuid);
  }

  /** See {@link LocalDomains.cpuSeconds}. */
  cpuSeconds(uuid: string): number {
    return this.#here.domains.cpuSeconds(uuid);
  }

  /** See {@link LocalDomains.measureDisks}. */
  measureDisks(uuid: string, disks: readonly DiskSizes[]): void {
    this.#here.domains.measureDisks(uuid, disks);
  }

  /** Calls the listener after each sample, until disposed. */
  onSample(listener: () => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => this.#listeners.delete(listener) };
  }

  /** Calls the listener with each event of a domain, until disposed. */
  onEvent(listener: (event: DomainEvent) => void): Disposable {
    this.#eventListeners.add(listener);
    return { [Symbol.dispose]: () => this.#eventListeners.delete(listener) };
  }

  /** All domains of this host. Does not ask libvirt. */
  domains(): Iterable<LocalDomain> {
    return this.#here.domains.values();
  }

  /** What is available to definitions with this firmware. */
  context(firmware: Firmware): DomainContext {
    const context = this.#here.host.contexts.get(firmware);
    if (!context) throw new VirtxError("internal", `Cannot determine what firmware ${firmware} offers`);
    const { libc } = this.#o;
    return {
      ...context,
      bridgeKind: (name) => isSwitch(libc, name) ? "switch" : isBridge(libc, name) ? "linux" : undefined,
    };
  }

  /** See {@link isBridge}. */
  hasBridge(name: string, options?: BridgeOptions): boolean {
    return isBridge(this.#o.libc, name, options);
  }

  startLimits(): StartLimits {
    return readStartLimits(this.#o.libc);
  }

  /** Whether this host has a network interface of any kind with that name. */
  hasInterface(name: string): boolean {
    return this.#o.libc.kernelNames("/sys/class/net").includes(name);
  }

  /** The names of this host's bridges. */
  bridges(): readonly string[] {
    return bridgesOf(this.#o.libc);
  }

  /** See {@link uplinksOf}. */
  uplinks(): readonly string[] {
    return uplinksOf(this.#o.libc);
  }

  /** Shows a domain as migrating, whatever libvirt reports, until this is reset. Then {@link refresh} it. */
  leaving(uuid: string, leaves: boolean): void {
    this.#here.domains.leaving(uuid, leaves, this.#o.clock());
  }

  /** Shows this host's id in sanlock's lockspace, at once and from now on. */
  setLockid(lockid: number): void {
    this.#lockid = lockid;
    const host = this.#o.inventory.host(this.uuid);
    if (host !== undefined) this.#o.inventory.putHost({ ...host, lockid });
  }

  /**
   * Reads a domain's definition and state from libvirt. Call it after changing the domain.
   * @returns undefined if there is no such domain
   * @throws {VirtxError} the error of libvirt
   */
  async refresh(uuid: string): Promise<LocalDomain | undefined> {
    clearTimeout(this.#expected.get(uuid));
    this.#expected.delete(uuid);
    try {
      await this.#readings.run(uuid);
    } finally {
      if (this.#unsampled.delete(uuid)) this.#sampleSoon();
    }
    return this.domain(uuid);
  }

  /** Announces several new definitions and then a {@link refresh}, so that only the last one is read. */
  expectRefresh(uuid: string): void {
    const late = (): void => {
      this.#expected.delete(uuid);
      this.#readSoon(uuid);
      if (this.#unsampled.delete(uuid)) this.#sampleSoon();
    };
    if (!this.#expected.has(uuid)) this.#expected.set(uuid, setTimeout(late, REFRESH_MS));
  }

  /**
   * This host with the memory that its VMs reserve now. The last sample lacks those that have come since.
   * @param except see {@link MemoryLedger.budget}
   */
  withPresentVms(host: Host, except?: string): Host {
    const resources = withReservations(host.resources, this.#here.domains.demands());
    return { ...host, resources: { ...resources, memorybudget: this.memory.budget(except) } };
  }

  /** The resources that a VM of this host uses. */
  demand(uuid: string): LedgerVm | undefined {
    return this.#here.domains.demand(uuid);
  }

  /** The same for all its VMs. */
  demands(): readonly LedgerVm[] {
    return [...this.#here.domains.demands()];
  }

  /** See {@link MemoryLedger.isDormant}. */
  isDormant(uuid: string): boolean {
    const vm = this.demand(uuid);
    return vm !== undefined && this.memory.isDormant(vm);
  }

  /** See {@link reportMemoryProblems}. */
  reportMemory(health: Health): void {
    const host = this.#o.inventory.host(this.uuid);
    // Each sample makes a new host.
    if (host === undefined || host === this.#reported?.host && this.#revision === this.#reported.revision) {
      return;
    }
    this.#reported = { host, revision: this.#revision };
    reportMemoryProblems(
      health,
      this.withPresentVms(host),
      this.demands(),
      (vm) => this.memory.isDormant(vm),
    );
  }

  /** Samples all figures: one round trip to libvirt, and one for each domain that runs. */
  async sample({ activeOnly = false }: { readonly activeOnly?: boolean } = {}): Promise<void> {
    using _turn = await this.#sampling.lock();
    const revision = this.#revision;
    const look = await this.#look(activeOnly);
    if (!activeOnly) this.#sampledRevision = revision;
    this.#takeFigures(look);
    this.#followUp(look);
    // virsh managedsave-remove causes no event.
    if (this.#savesUnread || this.#here.domains.saved.size > 0) this.#readSavedSoon();
    for (const listener of this.#listeners) listener();
  }

  /**
   * Compares all definitions, and reads the domains again whose definition has changed. Takes one connection,
   * and 0.4 ms per domain, of which 0.15 ms are libvirt's.
   * @returns false if libvirt was too busy with some domain
   */
  async compareDefinitions(): Promise<boolean> {
    const { domains } = this.#here;
    const told = Array.from(domains.values()).filter(({ xml }) => xml !== undefined);
    const suspects: string[] = [];
    const compare = (xml: string, uuid: string) => {
      if (domains.get(uuid)?.xml !== xml) suspects.push(uuid);
    };
    const { held } = await this.#o.hypervisor.definitions(told.map(({ uuid }) => uuid), compare, {
      connections: 1,
      areAll: true,
    });
    for (const uuid of suspects) this.#readSoon(uuid);
    return held.size === 0;
  }

  /** Stops following. Call it before the hypervisor is disposed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped.abort();
    for (const timer of this.#expected.values()) clearTimeout(timer);
    this.#sampler[Symbol.dispose]();
    await this.#sampler.idle;
    await this.#samples.idle();
    await this.#readings.idle();
    await this.#saves.idle();
  }

  get #here(): { host: LocalHost; readonly domains: LocalDomains } {
    if (!this.#state) {
      throw new VirtxError("internal", "Cannot describe this host: its monitor has not started");
    }
    return this.#state;
  }

  /** Ends when the hypervisor closes its queue. Once stopped, further events are ignored. */
  async #followEvents(): Promise<void> {
    for await (const event of this.#o.hypervisor.events) {
      if (this.#stopped.signal.aborted) return;
      try {
        await this.#handle(event);
      } catch (error) { // an event that causes an error must not stop the others
        logFailure(this.#o.log, "error", "cannot process what libvirt reports", error, { kind: event.kind });
      }
    }
  }

  async #poll(): Promise<void> {
    if (!this.#o.hypervisor.connected) return;
    if (this.#staleSince !== undefined) return await this.#resynchronise();
    const { definitionDirectory } = this.#o;
    const files = definitionDirectory === undefined ? undefined : new DefinitionFiles(definitionDirectory);
    const stamp = await files?.stamp();
    const isUnchanged = stamp !== undefined && stamp === this.#compared?.stamp &&
      performance.now() - this.#compared.at < FULL_CHECK_MS;
    await this.sample({ activeOnly: isUnchanged && this.#sampledRevision === this.#revision });
    const began = performance.now();
    if (isUnchanged || began < this.#compareAt) return;
    const isComplete = await this.compareDefinitions();
    const at = performance.now();
    this.#compareAt = at + COMPARISON_REST * (at - began);
    const stopped = [...this.domains()].filter((domain) => !isActive(domain)).length;
    this.#compared = isComplete && stamp && await files?.hasAtLeast(stopped) ? { stamp, at } : undefined;
  }

  async #handle(event: HypervisorEvent): Promise<void> {
    switch (event.kind) {
      case "connected":
        return await this.#resynchronise().catch((error) => {
          logFailure(this.#o.log, "warn", "resynchronisation failed", error); // the next sample tries again
        });
      case "disconnected":
        this.#staleSince ??= this.#o.clock();
        return this.#o.log.warn("libvirt is unreachable, showing what was known", { reason: event.reason });
      default: {
        using _turn = await this.#turns.lock();
        this.#handleDomain(event);
        for (const listener of this.#eventListeners) listener(event);
      }
    }
  }

  #handleDomain(event: DomainEvent): void {
    if (isDrill(event.uuid)) return;
    this.#revision++;
    const { domains } = this.#here;
    if (event.kind === "metadata") this.#readSoon(event.uuid);
    if (event.kind === "device") this.#sampleSoon();
    if (event.kind === "watchdog") this.#o.log.warn("the watchdog of a guest has fired", { vm: event.uuid });
    if (event.kind === "block_job") { // the guest may have other images now, in its definition too
      // A sample of all guests would compete with the operation for their QEMU.
      if (this.#expected.has(event.uuid)) this.#unsampled.add(event.uuid);
      else {
        this.#readSoon(event.uuid);
        this.#sampleSoon();
      }
    }
    if (event.kind === "ended") {
      domains.ended(event.uuid, event.at);
      this.#noteIoError(event.uuid, false);
      this.#readSoon(event.uuid);
    }
    if (event.kind !== "lifecycle") return;
    if (event.event === LifecycleEvent.started) this.#ioErrors.forget(event.uuid);
    if (event.event === LifecycleEvent.stopped || event.event === LifecycleEvent.undefined) {
      this.memory.release(event.uuid);
    }
    const isSaved = event.event === LifecycleEvent.stopped && event.detail === StoppedDetail.saved;
    if (isSaved || domains.saved.has(event.uuid)) this.#readSavedSoon();
    this.#ends.hear(event.uuid, event.event, event.detail);
    const runstate = runstateAfter(event.event, event.detail);
    if (runstate !== undefined) {
      this.#noteIoError(event.uuid, tellsIoError(event.event, event.detail));
    }
    // A domain that has arrived gets its definition at once: libvirt returns it from then on.
    const isRead = domains.definition(event.uuid)?.xml !== undefined;
    const told = isRead && runstate !== undefined &&
      domains.hear(event.uuid, runstate, event.at, event.moment);
    const isExpected = event.event === LifecycleEvent.defined && this.#expected.has(event.uuid);
    if (!isExpected && (!told || REDEFINING.includes(event.event))) this.#readSoon(event.uuid);
    const name = enumName(LifecycleEvent, event.event);
    this.#o.log.debug("libvirt event", { vm: event.uuid, event: name, detail: event.detail });
  }

  /** Reads everything again after libvirt was away. */
  async #resynchronise(): Promise<void> {
    const { hypervisor, libc, domainType, log } = this.#o;
    hypervisor.offers.forget();
    using _turn = await this.#turns.lock();
    this.#takeAll(await this.#lookAtAll());
    this.#staleSince = undefined;
    // Last, because it is least urgent: libvirt or QEMU may have been upgraded.
    const host = await learnLocalHost(hypervisor, libc, domainType);
    if (host.uuid === this.uuid) this.#here.host = host;
    else log.error("libvirt came back as another host", { host: this.uuid, other: host.uuid });
    log.info("resynchronised with libvirt", { domains: [...this.domains()].length });
  }

  /** Reads everything, again if libvirt is restarted meanwhile. */
  async #firstLook(signal: AbortSignal): Promise<[LocalHost, FullLook]> {
    const { hypervisor, libc, domainType } = this.#o;
    const began = performance.now();
    for (;;) {
      try {
        return await Promise.all([learnLocalHost(hypervisor, libc, domainType), this.#lookAtAll()]);
      } catch (error) {
        const isRestarting = error instanceof VirtxError && error.code === "libvirt_unavailable";
        if (!isRestarting || performance.now() - began > RESTART_MS) throw error;
      }
      await delay(RETRY_MS, signal);
    }
  }

  /**
   * Reads all domains with their definitions. Both requests take libvirt a while, so they run at the same
   * time.
   */
  async #lookAtAll(): Promise<FullLook> {
    const { hypervisor } = this.#o;
    const read = (xml: string, uuid: string) =>
      this.#state?.domains.definitionOf(uuid, xml) ?? readDefinition(xml, uuid);
    const readAll = async () => {
      const domains = (await hypervisor.domains()).filter(({ uuid }) => !isDrill(uuid));
      const { found, held } = await hypervisor.definitions(domains.map(({ uuid }) => uuid), read);
      const standIns = await Promise.all(
        [...held].map(async (uuid) => [uuid, await this.#known(uuid)] as const),
      );
      return { definitions: found, withheld: new Map(standIns) };
    };
    const [look, all] = await Promise.all([this.#look(), readAll()]);
    return { ...look, ...all };
  }

  /** What is known of a definition that libvirt does not return now. */
  async #known(uuid: string): Promise<Definition> {
    const { hypervisor, log } = this.#o;
    const known = this.#state?.domains.definition(uuid);
    if (known) return known;
    const glimpse = hypervisor.glimpse(uuid).catch((error) => {
      logFailure(log, "debug", "cannot determine a domain's name", error, { vm: uuid });
      return undefined;
    });
    const told = await settlesWithin(GLIMPSE_MS, glimpse) ? await glimpse : undefined;
    return withheldDefinition(uuid, told ?? { name: uuid, memoryKiB: 0, vcpus: 1 });
  }

  /** Replaces everything that is known of the domains. */
  #takeAll(look: FullLook): void {
    const { domains } = this.#here;
    const readings = look.domains.flatMap(({ uuid, state, reason }) => {
      const definition = look.definitions.get(uuid) ?? look.withheld.get(uuid);
      if (definition === undefined) return []; // it appeared between the two answers
      return [{
        uuid,
        definition,
        runstate: runstateOf(state, reason),
        arriving: isArriving({ state, reason }),
      }];
    });
    this.#revision++;
    domains.learnAll(readings, look.asked, this.#o.clock());
    this.#readSavedSoon();
    for (const uuid of look.withheld.keys()) this.#unread.add(uuid);
    this.#takeFigures(look);
    this.#followUp(look);
  }

  async #look(activeOnly: boolean = false): Promise<Look> {
    const { hypervisor, libc } = this.#o;
    const asked = performance.now();
    const atMs = performance.now();
    const meminfo = libc.readKernelFile("/proc/meminfo");
    const kernelMemory = readKernelMemory(libc, meminfo);
    const host = {
      cpu: parseCpuTimes(libc.readKernelFile("/proc/stat")),
      memory: parseMeminfo(meminfo),
    };
    const domains = (await hypervisor.stats({ activeOnly })).filter(({ uuid }) => !isDrill(uuid));
    return { asked, atMs, host, kernelMemory, domains, activeOnly };
  }

  #takeFigures({ atMs, host: sample, kernelMemory, domains: stats }: Look): void {
    const { host: { uuid, def, capacity }, domains } = this.#here;
    for (const one of stats) domains.measure(one, atMs, capacity.mhz);
    this.memory.measure(sample.memory.total, kernelMemory);
    const resources = {
      ...hostResources(capacity, this.#before, sample, domains.demands()),
      memorybudget: this.memory.budget(),
    };
    this.#before = sample;
    const host = {
      cpu: Math.round(100 * resources.cpu.used / (capacity.mhz || 1)),
      memory: resources.memory.used,
    };
    this.usage.take({ atMs, host, stats, domain: (vm) => domains.get(vm) });
    const ts = this.#o.clock();
    this.#o.inventory.putHost({ uuid, def, cstate: HostState.active, lockid: this.#lockid, resources, ts });
  }

  #noteIoError(uuid: string, paused: boolean): void {
    this.#ioErrors.note(uuid, this.#o.inventory.vm(uuid)?.name ?? uuid, paused);
  }

  /** Reads domains again that differ from the sample, and those that could not be read before. */
  #followUp({ asked, domains: stats, activeOnly }: Look): void {
    const { domains } = this.#here;
    const shown = new Map(stats.map(({ uuid, state, reason }) => [uuid, runstateOf(state, reason)]));
    const suspects = new Set(this.#unread);
    for (const { uuid, state, reason } of stats) {
      if (domains.heardSince(uuid, asked)) continue;
      this.#noteIoError(uuid, isPausedByIoError(state, reason));
    }
    for (const uuid of shown.keys()) if (!domains.get(uuid)) suspects.add(uuid);
    for (const { uuid, runstate } of domains.values()) {
      if (activeOnly && !shown.has(uuid) && !isActive({ runstate })) continue;
      if (shown.get(uuid) !== runstate && !domains.heardSince(uuid, asked)) suspects.add(uuid);
    }
    for (const uuid of suspects) this.#readSoon(uuid);
  }

  /** A guest may have got a disk or an image, which other hosts must not use from now on. */
  #sampleSoon(): void {
    if (this.#stopped.signal.aborted) return; // a refresh may end later, and nobody would await the sample
    this.#samples.run("all").catch((error) => {
      logFailure(this.#o.log, "debug", "cannot sample at once", error); // the next sample tells
    });
  }

  #readSavedSoon(): void {
    this.#savesUnread = false;
    this.#saves.run("all").catch((error) => {
      this.#savesUnread = true;
      logFailure(this.#o.log, "debug", "cannot list managed saves", error);
    });
  }

  async #readSaved(): Promise<void> {
    this.#here.domains.learnSaved(new Set(await this.#o.hypervisor.savedDomains()), this.#o.clock());
  }

  #readSoon(uuid: string): void {
    this.#unread.delete(uuid);
    this.#readings.run(uuid).catch((error) => {
      this.#unread.add(uuid);
      // If libvirt does not answer, that is reported once, elsewhere.
      const level = isAway(error) ? "debug" : "warn";
      logFailure(this.#o.log, level, "cannot read a domain", error, { vm: uuid });
    });
  }

  async #read(uuid: string): Promise<void> {
    const { hypervisor, clock } = this.#o;
    const { domains } = this.#here;
    const asked = domains.moment;
    try {
      const [told, { definition, failure }] = await Promise.all([
        hypervisor.state(uuid),
        this.#definition(uuid),
      ]);
      const runstate = runstateOf(told.state, told.reason);
      domains.learn({ uuid, definition, runstate, arriving: isArriving(told) }, asked, clock());
      this.#noteIoError(uuid, isPausedByIoError(told.state, told.reason));
      if (failure !== undefined) throw failure;
    } catch (error) {
      if (!isNotFound(error)) throw error;
      domains.forget(uuid);
      this.#noteIoError(uuid, false);
    } finally {
      this.#revision++;
    }
  }

  /**
   * The domain's definition in libvirt. If libvirt does not return it, what is known of it, and the reason.
   */
  async #definition(uuid: string): Promise<{ readonly definition: Definition; readonly failure?: unknown }> {
    try {
      const xml = await this.#o.hypervisor.definition(uuid);
      return { definition: this.#here.domains.definitionOf(uuid, xml) };
    } catch (failure) {
      if (!isAway(failure)) throw failure;
      return { definition: await this.#known(uuid), failure };
    }
  }
}
