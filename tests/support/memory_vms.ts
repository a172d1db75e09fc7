// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestInfo } from "../../lib/model/api.gen.ts";
import type { GuestSignal } from "../../lib/model/keys.ts";
import type { Inventory } from "../../lib/cluster/inventory/inventory.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import {
  allDisks,
  type DefinitionVerdict,
  type ImportVerdict,
  type MigrationInfo,
  type MigrationVerdict,
  vcpus,
  type Vm,
  type VmBootOptions,
  type VmCreateOptions,
  type Vmdef,
  type VmDeleteOptions,
  type VmImportOptions,
  type VmMigrateOptions,
  type VmShutdownOptions,
  type VmUpdateOptions,
} from "../../lib/model/vm.ts";
import { type Precondition, requireTag } from "../../lib/vm/local/definition_tag.ts";
import { NO_MIGRATION } from "../../lib/vm/migration/migration_progress.ts";
import { type OperationControl, unlessCancelled } from "../../lib/vm/operations/operation_handle.ts";
import type {
  BegunMigration,
  ChangeOutcome,
  VmChecks,
  VmUseCases,
} from "../../lib/vm/interfaces/use_cases.ts";
import { type AgentTask, NO_REPORT, type VmAddresses } from "../../lib/model/guest.ts";
import { Workflows } from "../../lib/vm/workflows/workflows.ts";
import { unwiped } from "../../lib/vm/changes/disks.ts";
import { requireValidChange } from "../../lib/vm/changes/valid_change.ts";
import { systemTimers } from "../../lib/std/timers.ts";
import { NOTHING_OWED } from "./nothing_owed.ts";
import { VmQueue } from "../../lib/vm/queue/queue.ts";

const NO_STATS = {
  cpu_utilization: 0,
  mhz_used: 0,
  memory_capacity: 0,
  memory_used: 0,
  disk_capacity: 0,
  disk_allocation: 0,
  disk_physical: 0,
  net_rx_bw: 0,
  net_tx_bw: 0,
  oplog: { items: [] },
};

/**
 * An implementation of the use cases without a hypervisor: definitions are in a map, states in the inventory,
 * and the state rules are those of protocol.md §1. `outcome` simulates what storage may leave behind,
 * `obstacle` a failure of lower layers.
 */
export class MemoryVms implements VmUseCases {
  readonly #defs = new Map<string, Vmdef>();
  readonly #inventory: Inventory;
  readonly #host: string;
  /** The names of VMs in libvirt. */
  readonly libvirtNames = new Map<string, readonly string[]>();
  /** The host that the shared storage names for all VMs. */
  recorded: string | undefined;
  outcome: ChangeOutcome = {};
  /** What all guests tell of themselves, and what their agents were asked to do. */
  guestInfo: GuestInfo = { ...NO_REPORT, source: "none" };
  readonly agentTasks: AgentTask[] = [];
  readonly signals: GuestSignal[] = [];
  guestAddresses: readonly VmAddresses[] = [];
  /** The reason why the list of definitions is incomplete. */
  flaw: string | undefined;
  obstacle: Error | undefined;
  /** Whether the guests differ from their definitions. */
  hasPending = false;
  /** The verdict on definitions that are only checked. */
  verdict: DefinitionVerdict;
  /** Operations wait for this promise, so that a test can delay them. */
  gate: Promise<void> = Promise.resolve();
  /** The result of migrations. Undefined if none can start. */
  migrationEnd: Promise<{ host: string }> | undefined;

  readonly check: VmChecks = {
    boot: (uuid) => this.#check(uuid, Runstate.poweroff).then(() => undefined),
    shutdown: (uuid) => this.#check(uuid, Runstate.running),
    pause: (uuid) => this.#check(uuid, Runstate.running),
    resume: (uuid) => this.#check(uuid, Runstate.paused),
    signal: (uuid) => this.#check(uuid, Runstate.running),
    rescan: (uuid) => this.#check(uuid, Runstate.running),
    askAgent: (uuid) => this.#check(uuid, Runstate.running),
    update: (...args) => this.checkUpdate(args[0], args[1], args[2]).then(() => ({})),
    delete: (uuid, _options, _precondition, mode) =>
      (mode?.isAhead ? this.#begin() : this.#check(uuid, Runstate.poweroff)).then(() => this.outcome.warning),
    register: (uuid) => this.#begin().then(() => void this.#find(uuid)),
    exportOva: () => this.readOva(),
    abortMigration: (uuid) => this.#check(uuid, Runstate.migrating),
  };

  /** The real workflows, on these VMs. */
  readonly workflows = new Workflows({
    closing: new AbortController().signal,
    clock: Date.now,
    timers: systemTimers,
    queue: new VmQueue({ timers: systemTimers }),
    owed: NOTHING_OWED,
    what: (uuid, verb) => `${verb} VM "${this.#inventory.vm(uuid)?.name ?? uuid}"`,
    guestOf: (uuid) => {
      const vm = this.#inventory.vm(uuid);
      return vm && (vm.runstate === Runstate.poweroff ? "off" : 1);
    },
    hasPending: () => Promise.resolve(this.hasPending),
    hold: () => new DisposableStack(),
    checkStop: (uuid) => Promise.try(() => void this.#require(uuid, Runstate.running)),
    stop: (uuid, force) => this.shutdown(uuid, { force }),
    suspend: () => Promise.reject(new Error("these VMs have no memory")),
    leaveOff: () => Promise.resolve(),
    checkStart: () => Promise.resolve([]),
    start: (uuid, options) => this.boot(uuid, options),
    startElsewhere: (uuid, options) => this.boot(uuid, options),
  });

  constructor(inventory: Inventory, host: string) {
    this.#inventory = inventory;
    this.#host = host;
    this.verdict = { host, name: "virt1", fits: true, obstacles: [], warnings: [] };
  }

  async create(
    { vmdef }: VmCreateOptions,
    uuid: string = crypto.randomUUID(),
    control?: OperationControl,
  ): Promise<string> {
    await this.#begin(control);
    this.#put(uuid, vmdef, Runstate.poweroff);
    const warning = unwiped(allDisks(vmdef));
    if (warning !== undefined) control?.warn(warning);
    return uuid;
  }

  async import({ vm }: VmImportOptions, uuid: string): Promise<string> {
    await this.#begin();
    if (vm !== "") this.#find(uuid);
    return uuid;
  }

  async checkImport(_options: VmImportOptions, vm: string): Promise<ImportVerdict> {
    await this.#begin();
    return { ...this.verdict, vm, vmname: vm, keeps: [], changes: [] };
  }

  async checkCreate(_options: VmCreateOptions): Promise<DefinitionVerdict> {
    await this.#begin();
    return this.verdict;
  }

  async checkUpdate(
    uuid: string,
    { vmdef }: VmUpdateOptions,
    precondition?: Precondition,
  ): Promise<DefinitionVerdict> {
    await this.#begin();
    this.#find(uuid);
    requireTag(this.#def(uuid), precondition, "update");
    requireValidChange(vmdef, this.#def(uuid));
    return this.verdict;
  }

  async get(uuid: string): Promise<Vm> {
    await this.#begin();
    const { runstate, host, ts } = this.#find(uuid);
    const { flaw } = this;
    return {
      uuid,
      def: this.#def(uuid),
      ...(flaw !== undefined && { flaw }),
      runinfo: { runstate, host },
      stats: NO_STATS,
      ts,
    };
  }

  recordedHost(): Promise<string | undefined> {
    return Promise.resolve(this.recorded);
  }

  named(libvirtName: string): readonly string[] {
    return this.libvirtNames.get(libvirtName) ?? [];
  }

  async update(
    uuid: string,
    { vmdef }: VmUpdateOptions,
    _control?: OperationControl,
    precondition?: Precondition,
  ): Promise<ChangeOutcome> {
    await this.#begin();
    requireTag(this.#def(uuid), precondition, "update");
    requireValidChange(vmdef, this.#def(uuid));
    this.#put(uuid, vmdef, this.#require(uuid, Runstate.poweroff));
    return this.outcome;
  }

  async delete(
    uuid: string,
    _options: VmDeleteOptions,
    precondition?: Precondition,
  ): Promise<ChangeOutcome> {
    await this.#begin();
    if (this.#defs.has(uuid)) requireTag(this.#def(uuid), precondition, "delete");
    this.#require(uuid, Runstate.poweroff);
    this.#defs.delete(uuid);
    this.#inventory.removeVm(uuid, Infinity);
    return this.outcome;
  }

  async boot(uuid: string, _options: VmBootOptions): Promise<void> {
    await this.#change(uuid, Runstate.poweroff, Runstate.running);
  }

  async shutdown(uuid: string, { force }: VmShutdownOptions): Promise<void> {
    await this.#change(uuid, Runstate.running, force === 0 ? Runstate.running : Runstate.poweroff);
  }

  async pause(uuid: string): Promise<void> {
    await this.#change(uuid, Runstate.running, Runstate.paused);
  }

  userData(): Promise<{ id: string; sha256: string }> {
    return Promise.resolve({ id: "", sha256: "" });
  }

  secureBoot(): Promise<{ state: "off"; missing: never[] }> {
    return Promise.resolve({ state: "off", missing: [] });
  }

  modernize(): Promise<{ steps: never[]; obstacles: never[]; warnings: never[] }> {
    return Promise.resolve({ steps: [], obstacles: [], warnings: [] });
  }

  guest(): Promise<GuestInfo> {
    return Promise.resolve(this.guestInfo);
  }

  readOva(): Promise<never> {
    return Promise.reject(new VirtxError("invalid", "there is no storage"));
  }

  exportOva(): Promise<never> {
    return this.readOva();
  }

  signal(_uuid: string, signal: GuestSignal): Promise<void> {
    this.signals.push(signal);
    return Promise.resolve();
  }

  addresses(): Promise<readonly VmAddresses[]> {
    return Promise.resolve(this.guestAddresses);
  }

  askAgent(_uuid: string, task: AgentTask): Promise<void> {
    this.agentTasks.push(task);
    return Promise.resolve();
  }

  rescan(): Promise<never[]> {
    return Promise.resolve([]);
  }

  async resume(uuid: string): Promise<void> {
    await this.#change(uuid, Runstate.paused, Runstate.running);
  }

  async register(uuid: string): Promise<"refreshed" | "defined" | "locked"> {
    await this.#begin();
    this.#find(uuid);
    return "refreshed";
  }

  async migrate(
    uuid: string,
    { host }: VmMigrateOptions,
    control?: OperationControl,
  ): Promise<BegunMigration> {
    await this.#begin(control);
    this.#find(uuid);
    if (this.migrationEnd) return { ended: orCancelled(this.migrationEnd, control) };
    if (host === "") throw new VirtxError("unimplemented", "Cannot migrate: no target host was given");
    throw new VirtxError("unavailable", `Cannot migrate: host ${host} is not known`);
  }

  async migrationTargets(uuid: string, _options: VmMigrateOptions): Promise<readonly MigrationVerdict[]> {
    await this.#begin();
    this.#find(uuid);
    return [];
  }

  async migration(uuid: string): Promise<MigrationInfo> {
    await this.#begin();
    this.#find(uuid);
    return NO_MIGRATION;
  }

  async abortMigration(uuid: string): Promise<void> {
    await this.#begin();
    this.#require(uuid, Runstate.migrating);
  }

  async #begin(control?: OperationControl): Promise<void> {
    await orCancelled(this.gate, control);
    if (this.obstacle) throw this.obstacle;
  }

  async #check(uuid: string, state: Runstate): Promise<void> {
    await this.#begin();
    this.#require(uuid, state);
  }

  async #change(uuid: string, from: Runstate, to: Runstate): Promise<void> {
    await this.#begin();
    this.#require(uuid, from);
    this.#put(uuid, this.#def(uuid), to);
  }

  #find(uuid: string) {
    const vm = this.#inventory.claimsOf(this.#host).get(uuid) ?? this.#inventory.vm(uuid);
    if (!vm) throw new VirtxError("not_found", `There is no VM ${uuid}`);
    return vm;
  }

  #def(uuid: string): Vmdef {
    const def = this.#defs.get(uuid);
    if (!def) throw new VirtxError("not_found", `There is no VM ${uuid} on this host`);
    return def;
  }

  #require(uuid: string, state: Runstate): Runstate {
    const { name, runstate } = this.#find(uuid);
    if (runstate !== state) {
      throw new VirtxError("conflict", `VM "${name}" is in state ${runstate}, not ${state}`);
    }
    return runstate;
  }

  #put(uuid: string, def: Vmdef, runstate: Runstate): void {
    this.#defs.set(uuid, def);
    const { name, vlanid, custom, cpudef } = def;
    const ts = Date.now();
    this.#inventory.putVm({
      uuid,
      name,
      host: this.#host,
      runstate,
      vlanid,
      custom,
      vcpus: vcpus(cpudef),
      ts,
    });
  }
}

async function orCancelled<T>(work: Promise<T>, control: OperationControl | undefined): Promise<T> {
  const { promise: cancelled, reject } = Promise.withResolvers<never>();
  cancelled.catch(() => {}); // the caller may not wait any more
  control?.signal.addEventListener("abort", () => reject(new VirtxError("cancelled", "Cannot: cancelled")));
  unlessCancelled(control, "Cannot");
  return await Promise.race([work, cancelled]);
}
