// SPDX-License-Identifier: GPL-2.0-or-later
import { forLibvirt } from "../domain_xml/host/older_libvirt.ts";
import { awaitedLater, inBackground } from "../std/background.ts";
import { type Clock, systemClock } from "../std/clock.ts";
import type { HostObject } from "../domain_xml/host_objects.ts";
import type { LiveAction } from "../domain_xml/live/difference.ts";
import { VirtxError } from "../model/error.ts";
import type { GuestSignal } from "../model/keys.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Queue } from "../std/queue.ts";
import { GuestBackups } from "./backups.ts";
import type { Console } from "./console.ts";
import { Consoles } from "./consoles.ts";
import { compareCpu, type CpuComparison, expandCpu } from "./bindings/cpu.ts";
import { Affect, LifecycleEvent, ShutdownFlag } from "./bindings/constants.ts";
import { settlesWithin } from "../std/timeout.ts";
import { type Definitions, DefinitionsJob } from "./definitions.ts";
import { DomainCalls } from "./calls/domain_calls.ts";
import {
  activeDomains,
  autostartDomains,
  createDomain,
  defineDomain,
  type DiskError,
  type DomainGlimpse,
  type KeptState,
  type KnownDomain,
  knownDomains,
  type MetadataChange,
  savedDomains,
  type StateReason,
  undefineFlags,
  type UndefineOptions,
  withDomain,
} from "./bindings/domain.ts";
import { libvirtAway } from "./bindings/error.ts";
import type { HypervisorEvent } from "./bindings/events.ts";
import { Figures } from "./figures.ts";
import { ForcedEnds } from "./forced_ends.ts";
import { GuestAgents } from "./guest_agents.ts";
import { HostOffers } from "./host_offers.ts";
import { HostSchema } from "./host_schema.ts";
import { requireObject } from "./bindings/host_objects.ts";
import type { DomainJob } from "./bindings/job.ts";
import { Link } from "./calls/link.ts";
import { carryOut } from "./live_actions.ts";
import { MigrationJobs } from "./migration/migration_jobs.ts";
import { MirrorSafety } from "./mirror_safety.ts";
import { Mirrors } from "./mirrors.ts";
import { capacityOf } from "./statistics_block.ts";
import { activeNetworks } from "./bindings/network.ts";
import * as node from "./bindings/node.ts";
import { Remotes } from "./migration/remotes.ts";
import { Runtime } from "./bindings/runtime.ts";
import { Scheduler } from "./calls/scheduler.ts";
import { Screens } from "./screens.ts";
import { LibvirtSecrets } from "./secrets.ts";
import { GuestSnapshots } from "./snapshots.ts";
import { PoolDirectories } from "./storage_pool.ts";
import type { DomainStats } from "./bindings/stats.ts";
import { updateTlsFiles } from "./migration/tls_files.ts";
import { type Identity, qemuProblem } from "./migration/tls_reach.ts";
import { describePhantom } from "./phantom.ts";
import { findQemu } from "./calls/qemu_process.ts";
import { pidFile, socketDirectory, statusFile } from "./calls/uri.ts";

/** Options of a {@link Hypervisor}. */
export interface HypervisorOptions {
  /** qemu:///system, test:///default, … */
  readonly uri: string;
  readonly log: Logger;
  readonly clock?: Clock;
  /** The longest pause between two attempts to reconnect. Default: 5 s. */
  readonly reconnectMs?: number;
  /** How long a read may take. Default: 30 s. */
  readonly queryTimeoutMs?: number;
  /**
   * How long the start of a domain or a change of a definition may take. Default: 120 s. Calls that need the
   * guest's QEMU have less time.
   */
  readonly operationTimeoutMs?: number;
  /** After this time, an unanswered call counts as stuck. Default: 10 s. */
  readonly patienceMs?: number;
  /** The name of a domain for people. Default: its UUID. */
  readonly nameOf?: (uuid: string) => string;
  /** Receives reports of domains on which libvirt does not answer calls. */
  readonly health?: Health;
  /**
   * The credentials of this host. With them, connections to other hosts and the memory of migrating guests
   * are encrypted, and both sides prove who they are.
   */
  readonly identity?: () => Identity | undefined;
}

/** How long closing waits for libvirt. */
const GRACE_MS = 2_000;
const QUERY_TIMEOUT_MS = 30_000, OPERATION_TIMEOUT_MS = 120_000, CHANGE_TIMEOUT_MS = 40_000;
const PATIENCE_MS = 10_000;
/**
 * Starts and ends get these multiples of the patience. A start may have to fill memory first, and libvirt
 * gives a QEMU up to 25 s to end.
 */
const START_PATIENCE = 6, END_PATIENCE = 3;

/** How {@link Hypervisor.destroy} ends a domain. */
export interface DestroyOptions {
  readonly graceful: boolean;
  /** libvirt's name for the domain. Default: its UUID, as for VMs that virtxd created. */
  readonly name?: string | undefined;
}

/**
 * This host's libvirt. No method blocks the main thread. Errors are {@link VirtxError}s whose message begins
 * with the failed action and ends with libvirt's reason: `not_found` (no such domain), `unavailable` (libvirt
 * is away or closed the connection; with `retryAfterS`), `timeout` (no answer in time; the call may still
 * take effect), or `refused`.
 */
export class Hypervisor implements AsyncDisposable {
  /** The events in libvirt's order, for a single consumer. The first connection is not reported. */
  readonly events = new Queue<HypervisorEvent>();
  readonly migrations: MigrationJobs;
  /** The libvirts of other hosts. */
  readonly remotes: Remotes;
  readonly secrets: LibvirtSecrets;
  readonly agents: GuestAgents;
  readonly mirrors: Mirrors;
  readonly mirrorSafety: MirrorSafety;
  readonly snapshots: GuestSnapshots;
  readonly backups: GuestBackups;
  readonly screens: Screens;
  readonly schema: HostSchema;
  readonly offers: HostOffers;
  readonly #uri: string;
  readonly #log: Logger;
  readonly #clock: Clock;
  readonly #nameOf: (uuid: string) => string;
  readonly #identity: () => Identity | undefined;
  readonly #runtime: Runtime;
  readonly #link: Link;
  readonly #calls: DomainCalls;
  readonly #scheduler: Scheduler;
  readonly #ends: ForcedEnds;
  readonly #figures: Figures;
  readonly #consoles: Consoles;
  readonly #pools: PoolDirectories;
  readonly #connectMs: number;
  /** The first connection, unless the last attempt has failed. */
  #connecting: Promise<void> | undefined;

  private constructor(runtime: Runtime, o: HypervisorOptions) {
    const { uri, log, health, clock = systemClock, reconnectMs = 5_000, identity = () => undefined } = o;
    const { patienceMs = PATIENCE_MS, nameOf = (uuid) => `domain ${uuid}` } = o;
    const { queryTimeoutMs = QUERY_TIMEOUT_MS, operationTimeoutMs = OPERATION_TIMEOUT_MS } = o;
    const timeoutsMs = {
      query: queryTimeoutMs,
      change: Math.min(CHANGE_TIMEOUT_MS, operationTimeoutMs),
      operation: operationTimeoutMs,
    };
    this.#uri = uri;
    this.#connectMs = queryTimeoutMs;
    this.#log = log;
    this.#clock = clock;
    this.#nameOf = nameOf;
    this.#identity = identity;
    this.#runtime = runtime;
    const link = new Link({ runtime, uri, log, clock, reconnectMs, emit: (event) => this.#onEvent(event) });
    const calls = new DomainCalls({
      patienceMs: {
        look: patienceMs,
        job: patienceMs,
        start: START_PATIENCE * patienceMs,
        end: END_PATIENCE * patienceMs,
      },
      nameOf,
      health,
      log,
    });
    const scheduler = new Scheduler({ uri, link, calls, nameOf, patienceMs, timeoutsMs });
    const ends = new ForcedEnds({ patienceMs, nameOf, log });
    this.#link = link;
    this.#calls = calls;
    this.#scheduler = scheduler;
    this.#ends = ends;
    const mayReadDisks = (uuid: string): boolean => this.mirrors.mayReadStatistics(uuid);
    this.#figures = new Figures({ scheduler, link, calls, ends, mayReadDisks, patienceMs, log, health });
    this.#consoles = new Consoles({ runtime, open: () => link.open(), timeoutMs: timeoutsMs.change });
    this.#pools = new PoolDirectories(scheduler);
    this.schema = new HostSchema(() => this.libvirtVersion, log);
    this.offers = new HostOffers(this, log);
    this.secrets = new LibvirtSecrets(scheduler);
    this.agents = new GuestAgents(scheduler, nameOf);
    this.mirrors = new Mirrors(scheduler);
    this.mirrorSafety = new MirrorSafety(this, log);
    this.snapshots = new GuestSnapshots(scheduler, nameOf);
    this.backups = new GuestBackups(scheduler);
    this.screens = new Screens(scheduler);
    const areSecured = () => identity() !== undefined;
    this.remotes = new Remotes({ runtime, link, scheduler, identity });
    this.migrations = new MigrationJobs({ scheduler, remotes: this.remotes, nameOf, areSecured });
  }

  /**
   * Connects and subscribes to all events.
   *
   * @throws VirtxError `unavailable` with libvirt's reason if it cannot be reached
   */
  static async open(options: HypervisorOptions): Promise<Hypervisor> {
    const hypervisor = Hypervisor.create(options);
    try {
      await hypervisor.connect();
      return hypervisor;
    } catch (error) {
      const dispose = () => hypervisor[Symbol.asyncDispose]();
      if (hypervisor.#connecting) inBackground(hypervisor.#connecting.then(dispose, dispose));
      else await dispose();
      throw error;
    }
  }

  /** Like {@link open}, for a caller that waits for libvirt. All calls fail before {@link connect}. */
  static create(options: HypervisorOptions): Hypervisor {
    return new Hypervisor(new Runtime(options.log), options);
  }

  /**
   * Makes the first connection; later ones are made by themselves. It may be repeated, and then waits for an
   * attempt that still hangs.
   *
   * @throws VirtxError `unavailable` with libvirt's reason if it cannot be reached
   */
  async connect(): Promise<void> {
    const connecting = this.#connecting ??= awaitedLater(
      this.#link.connect().catch((error) => {
        this.#connecting = undefined;
        throw error;
      }),
    );
    if (await settlesWithin(this.#connectMs, connecting)) return await connecting;
    throw libvirtAway(
      `Cannot connect to libvirt at ${this.#uri}: no answer within ${this.#connectMs / 1000} s`,
    );
  }

  /** Whether libvirt is connected, as far as is known. */
  get connected(): boolean {
    return this.#link.connected;
  }

  /** virConnectGetLibVersion: 9.0.0 is 9000000. */
  get libvirtVersion(): number {
    return this.#link.peer.version;
  }

  /** virConnectGetType: QEMU, TEST. */
  get driver(): string {
    return this.#link.peer.driver;
  }

  hostname(): Promise<string> {
    return this.#scheduler.ask("get the host's name", node.hostname);
  }

  /** Returns XML with the host's CPU, NUMA cells and UUID, and the kinds of guests that it can run. */
  capabilities(): Promise<string> {
    return this.#scheduler.ask("get the host's capabilities", node.capabilities);
  }

  /** Returns XML with the host's SMBIOS data. Not every driver and host provides it. */
  sysinfo(): Promise<string> {
    return this.#scheduler.ask("get the host's system information", node.sysinfo);
  }

  /** QEMU's version: 7.2.0 is 7002000. */
  hypervisorVersion(): Promise<number> {
    return this.#scheduler.ask("get the hypervisor's version", node.hypervisorVersion);
  }

  nodeInfo(): Promise<node.NodeInfo> {
    return this.#scheduler.ask("get the host's CPUs and memory", node.nodeInfo);
  }

  /** Returns XML that describes what guests of this kind can have. */
  domainCapabilities(guest: node.GuestKind): Promise<string> {
    return this.#scheduler.ask("get the capabilities of domains", (c) => node.domainCapabilities(c, guest));
  }

  /** Checks whether the host's processor provides what a `<cpu>` element requires. See {@link compareCpu}. */
  compareCpu(cpuXml: string, guest: node.GuestKind): Promise<CpuComparison> {
    return this.#scheduler.ask("compare CPUs", (c) => compareCpu(c, cpuXml, guest));
  }

  /** See {@link expandCpu}. */
  expandCpu(cpuXml: string): Promise<string> {
    return this.#scheduler.ask("list the features of a CPU model", (c) => expandCpu(c, cpuXml));
  }

  /** The names of the virtual networks that are active. */
  activeNetworks(): Promise<string[]> {
    return this.#scheduler.ask("list the networks", activeNetworks);
  }

  /** See {@link PoolDirectories.find}. */
  poolDirectory(name: string): Promise<string> {
    return this.#pools.find(name);
  }

  /** Checks that this host's libvirt has an object to which a domain refers. See {@link requireObject}. */
  requireObject(object: HostObject): Promise<void> {
    return this.#scheduler.ask(`find the ${object.kind} "${object.name}"`, (c) => requireObject(c, object));
  }

  domains(): Promise<KnownDomain[]> {
    return this.#scheduler.ask("list the domains", knownDomains);
  }

  /** See {@link activeDomains}. */
  activeDomains(): Promise<Pick<KnownDomain, "uuid" | "name">[]> {
    return this.#scheduler.ask("list the active domains", activeDomains);
  }

  /** See {@link autostartDomains}. */
  autostartDomains(): Promise<string[]> {
    return this.#scheduler.ask("list the domains with autostart", autostartDomains);
  }

  /** See {@link savedDomains}. */
  savedDomains(): Promise<string[]> {
    return this.#scheduler.ask("list the domains with a managed save", savedDomains);
  }

  /** Whether no VM can be changed because libvirt does not answer calls on too many others. */
  get stuck(): boolean {
    return this.#scheduler.stuck;
  }

  /**
   * Returns the figures of all domains. If a QEMU hangs and libvirt does not answer in time, only those that
   * need no QEMU are returned.
   */
  stats({ activeOnly = false }: { readonly activeOnly?: boolean } = {}): Promise<DomainStats[]> {
    return this.#figures.read(activeOnly);
  }

  /**
   * Returns the definition that the next start uses, as XML. This and all other methods that print a domain
   * throw `unavailable` if libvirt would make the caller wait because it is busy with the domain.
   */
  definition(uuid: string): Promise<string> {
    return this.#scheduler.print("get the definition of", uuid, (domain) => domain.definition());
  }

  /** Like {@link definition}, with passwords. Only for defining the domain again; it must not be stored. */
  definitionWithSecrets(uuid: string): Promise<string> {
    return this.#scheduler.print("get the definition of", uuid, (domain) => domain.definitionWithSecrets());
  }

  /** Returns the XML of the running domain. */
  liveXml(uuid: string): Promise<string> {
    return this.#scheduler.print("get the XML of", uuid, (domain) => domain.liveXml());
  }

  /** Returns what libvirt can report even while the domain is busy. */
  glimpse(uuid: string): Promise<DomainGlimpse> {
    return this.#scheduler.look("get the title of", uuid, (domain) => domain.glimpse());
  }

  /** Returns what libvirt stores for the domain on this host, besides the definition. */
  kept(uuid: string): Promise<KeptState> {
    return this.#scheduler.look("get what is kept of", uuid, (domain) => domain.kept());
  }

  /** The disks of a guest whose last request has failed. */
  diskErrors(uuid: string): Promise<readonly DiskError[]> {
    return this.#scheduler.change("ask for the I/O errors of", uuid, (domain) => domain.diskErrors());
  }

  /** See {@link Domain.completedRequests}. */
  completedRequests(uuid: string, disk: string): Promise<number> {
    return this.#scheduler.change(
      "count the disk requests of",
      uuid,
      (domain) => domain.completedRequests(disk),
    );
  }

  /** Sets whether the domain starts with its host. */
  setAutostart(uuid: string, on: boolean): Promise<void> {
    return this.#scheduler.change("set the autostart of", uuid, (domain) => domain.setAutostart(on));
  }

  state(uuid: string): Promise<StateReason> {
    return this.#scheduler.look(
      "get the state of",
      uuid,
      async (domain) => this.#ends.correct(uuid, await domain.state()),
    );
  }

  /** Whether there is a running, paused or crashed guest, not only a definition. */
  isActive(uuid: string): Promise<boolean> {
    return this.#scheduler.look("get the state of", uuid, (domain) => domain.isActive());
  }

  /** See {@link Domain.isPersistent}. */
  isPersistent(uuid: string): Promise<boolean> {
    return this.#scheduler.look("get the state of", uuid, (domain) => domain.isPersistent());
  }

  /**
   * Fetches many definitions by UUID, over all query connections at once or the given number. `read`
   * processes each one while libvirt prints the next. With `areAll`, one list replaces a look-up of each.
   */
  async definitions<T>(
    uuids: readonly string[],
    read: (xml: string, uuid: string) => T,
    { connections = this.#scheduler.queries, areAll = false }: {
      readonly connections?: number;
      readonly areAll?: boolean;
    } = {},
  ): Promise<Definitions<T>> {
    const job = new DefinitionsJob(uuids, read, { underJob: this.#scheduler.printsUnderJob, areAll });
    const lanes = Math.min(connections, uuids.length);
    const work = Array.from(
      { length: lanes },
      () => this.#scheduler.ask("get the definitions", (c) => job.work(c)),
    );
    await Promise.race([job.done, awaitedLater(Promise.all(work))]);
    return job;
  }

  /**
   * Creates or replaces a persistent domain, after libvirt has validated the XML against its schema. Returns
   * its UUID.
   * @param present the definition that it has now, with passwords; see {@link defineDomain}
   */
  define(xml: string, present?: string): Promise<string> {
    return this.#scheduler.use("changes", "define the domain", async (connection) => {
      using domain = await this.schema.defining(xml, (fitted) => defineDomain(connection, fitted, present));
      return domain.uuid;
    });
  }

  /** See {@link Domain.replaceDefinition}. */
  replaceDefinition(
    uuid: string,
    before: string,
    xml: string,
    { validates = true } = {},
  ): Promise<string | undefined> {
    return this.#scheduler.change(
      "define",
      uuid,
      (domain) => this.schema.defining(xml, (fitted) => domain.replaceDefinition(before, fitted, validates)),
    );
  }

  /**
   * Removes the definition and what libvirt stores for it: saved memory, metadata of snapshots and, unless
   * they are to be kept, UEFI variables and the TPM's state.
   * @throws VirtxError `refused`: the TPM's state is to be kept, and there is a saved memory
   */
  undefine(uuid: string, o: UndefineOptions = {}): Promise<void> {
    const flags = undefineFlags(this.driver, o);
    return this.#scheduler.change("undefine", uuid, (domain) => domain.undefine(flags));
  }

  /**
   * @throws VirtxError `unavailable` if libvirt does not answer an earlier call on the domain, so that a
   *   change would hang as well
   */
  requireAnswers(uuid: string): void {
    this.#calls.require(uuid, "job");
  }

  /** @param adapt returns the XML for this run from the definition, which stays as it is */
  start(uuid: string, adapt?: (definition: string) => string): Promise<void> {
    return this.#scheduler.start(
      uuid,
      async (domain) => adapt?.(await domain.definitionWithSecrets()),
    );
  }

  /** Starts a guest that has no definition. Its lane has no time limit, so the caller knows the outcome. */
  startTransient(xml: string): Promise<void> {
    return this.#scheduler.use(
      "migrations",
      "start the guest",
      (connection) => createDomain(connection, forLibvirt(xml, this.libvirtVersion)),
    );
  }

  /** See {@link Domain.dump}. Like a migration, it takes as long as the memory needs. */
  dump(uuid: string, path: string): Promise<void> {
    const scheduler = this.#scheduler;
    return scheduler.use(
      "migrations",
      `dump ${this.#nameOf(uuid)}`,
      (connection) =>
        withDomain(connection, uuid, async (domain) => {
          await scheduler.keepLastPlaces(domain);
          await domain.dump(path);
        }),
    );
  }

  /** See {@link Domain.signal}. */
  signal(uuid: string, signal: GuestSignal): Promise<void> {
    return this.#scheduler.change("signal", uuid, (domain) => domain.signal(signal));
  }

  /** Asks the guest to shut down by ACPI. Resolves when the request is sent, not when the guest is off. */
  shutdown(uuid: string): Promise<void> {
    // QEMU supports several ways; the test driver only one, and it refuses flags
    const flags = this.driver === "QEMU" ? ShutdownFlag.acpiPowerButton : 0;
    return this.#scheduler.change("shut down", uuid, (domain) => domain.shutdown(flags));
  }

  /**
   * Ends the domain. With `graceful` it only succeeds if QEMU itself ends in time, so that disks are flushed.
   * The call does not wait for other open calls, and libvirt has reserved workers for it (`prio_workers`) if
   * all others are busy. By force, the domain also ends if libvirt is away or does not get to it, see
   * {@link ForcedEnds}.
   * @throws VirtxError also `unavailable` if its QEMU will only end when its storage answers
   */
  async destroy(uuid: string, { graceful, name = uuid }: DestroyOptions): Promise<void> {
    const destroy = (signal?: AbortSignal) =>
      this.#scheduler.destroy(uuid, (domain) => {
        signal?.throwIfAborted(); // it may have been started again
        return domain.destroy(graceful);
      }, signal);
    if (graceful || this.driver !== "QEMU") return await destroy();
    if (!await this.#ends.run(uuid, pidFile(this.#uri, name), destroy)) this.announceEnd(uuid, name);
  }

  /** Shows a domain as off whose QEMU is gone, without waiting for libvirt to notice. */
  announceEnd(uuid: string, name = uuid): void {
    this.#ends.noteGone(uuid, pidFile(this.#uri, name));
    this.events.push({ kind: "ended", uuid, at: this.#clock() });
  }

  /**
   * Whether {@link destroy} has bypassed libvirt since the domain started. libvirt takes that for a crash.
   */
  wasKilled(uuid: string): boolean {
    return this.#ends.has(uuid);
  }

  /** What to do if libvirt keeps the domain without a process, see {@link describePhantom}. */
  async phantom(uuid: string): Promise<string | undefined> {
    const domain = (await this.domains()).find((known) => known.uuid === uuid);
    return domain && describePhantom(statusFile(this.#uri, domain.name));
  }

  /** The pid of a domain's QEMU, or undefined if none runs. Only the kernel is asked. */
  qemuPid(uuid: string, name = uuid): number | undefined {
    return findQemu(pidFile(this.#uri, name), uuid)?.pid;
  }

  /** When a domain's QEMU was started, in UTC milliseconds. Its pid file is on a tmpfs, and never hangs. */
  qemuStarted(name: string): number | undefined {
    try {
      return Deno.statSync(pidFile(this.#uri, name)).mtime?.getTime();
    } catch {
      return undefined; // it has just ended, or the driver has no processes
    }
  }

  /** The size in bytes that a guest sees of a disk, such as "vda". */
  diskCapacity(uuid: string, disk: string): Promise<number> {
    return this.#scheduler.change("measure a disk of", uuid, (domain) => capacityOf(domain, disk));
  }

  /** Shows a guest another size of a disk. */
  resizeDisk(uuid: string, disk: string, bytes: number): Promise<void> {
    return this.#scheduler.change("resize a disk of", uuid, (domain) => domain.resizeDisk(disk, bytes));
  }

  /** Has a guest's balloon driver report its memory usage. The definition stays as it is. */
  async setMemoryStatsPeriod(uuid: string, seconds: number): Promise<void> {
    await this.#scheduler.change(
      "enable the memory statistics of",
      uuid,
      (domain) => domain.call((libvirt, d) => libvirt.virDomainSetMemoryStatsPeriod(d, seconds, Affect.live)),
    );
  }

  suspend(uuid: string): Promise<void> {
    return this.#scheduler.change("suspend", uuid, (domain) => domain.suspend());
  }

  resume(uuid: string): Promise<void> {
    return this.#scheduler.change("resume", uuid, (domain) => domain.resume());
  }

  /** See {@link carryOut}. */
  async changeGuest(uuid: string, action: LiveAction): Promise<void> {
    await this.#scheduler.change("change the guest of", uuid, (domain) => carryOut(domain, action));
  }

  /** Adds a device to the definition. */
  attachDevice(uuid: string, xml: string): Promise<void> {
    return this.#scheduler.change("attach a device to", uuid, (domain) => domain.attachDevice(xml));
  }

  /** Removes a device from the definition. */
  detachDevice(uuid: string, xml: string): Promise<void> {
    return this.#scheduler.change("detach a device from", uuid, (domain) => domain.detachDevice(xml));
  }

  setMetadata(uuid: string, change: MetadataChange): Promise<void> {
    return this.#scheduler.change("change the metadata of", uuid, (domain) => domain.setMetadata(change));
  }

  /**
   * Why the memory of migrating guests cannot be encrypted, so that none can leave or arrive. Undefined if it
   * can.
   */
  get encryptionProblem(): string | undefined {
    const identity = this.#identity();
    return identity && this.driver === "QEMU" ? qemuProblem(identity, Date.now()) : undefined;
  }

  /**
   * Makes libvirt use new certificates for TLS connections from other hosts, and end those of removed ones.
   * @param removed when each was removed, in UTC milliseconds, by UUID
   * @throws VirtxError `refused` with libvirt's reason, `timeout` or `unavailable`
   */
  async updateCertificates(removed: ReadonlyMap<string, number>): Promise<void> {
    if (this.driver !== "QEMU") return;
    await updateTlsFiles(socketDirectory(this.#uri), undefined, removed);
  }

  /** Returns the domain's current job, mostly a migration, and its progress. Undefined if there is none. */
  job(uuid: string): Promise<DomainJob | undefined> {
    return this.#scheduler.change("get the job of", uuid, (domain) => domain.job());
  }

  /**
   * Opens the first console of a domain. It has one user at a time; `force` takes it over.
   *
   * @throws VirtxError also `conflict` if the domain does not run or its console is taken
   */
  async console(uuid: string, o: { readonly force: boolean }): Promise<Console> {
    try {
      this.#link.require();
      return await this.#consoles.open(uuid, o);
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot open the console of ${this.#nameOf(uuid)}`);
    }
  }

  /**
   * Closes everything: consoles, connections, link, event loop. It only waits a moment for open calls. If a
   * call hangs in libvirt, its resources remain, including its thread, until it returns or Deno.exit() ends
   * the process.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.events.close();
    const ending = this.#end();
    if (await settlesWithin(GRACE_MS, ending)) await ending;
    else this.#log.warn("libvirt does not answer at the end");
  }

  async #end(): Promise<void> {
    await this.#connecting?.catch(() => {}); // its caller has got the error
    await Promise.all([this.#scheduler, this.#consoles].map((each) => each[Symbol.asyncDispose]()));
    await this.remotes[Symbol.asyncDispose]();
    await this.#link[Symbol.asyncDispose]();
    await this.#runtime[Symbol.asyncDispose]();
  }

  #onEvent(event: HypervisorEvent): void {
    if (event.kind === "disconnected") {
      const away = libvirtAway(`libvirt is unreachable: ${event.reason}`);
      this.#scheduler.reset(away);
      this.#consoles.end({ kind: "lost", reason: away.message });
    }
    if (event.kind === "lifecycle" && event.event === LifecycleEvent.started) this.#ends.forget(event.uuid);
    if (event.kind === "lifecycle" && event.event === LifecycleEvent.stopped) {
      this.#figures.noteStop();
      this.#calls.noteStop(event.uuid);
      this.agents.noteStop(event.uuid);
      this.mirrors.noteStop(event.uuid);
    }
    this.events.push(event);
  }
}
