// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../lib/diagnostics/metrics.ts";
import { HaLoop } from "../../../lib/features/ha/server/loop.ts";
import { HostState, Runstate } from "../../../lib/model/enums.ts";
import { DEFAULT_OWNER_POLICY, type HaVmState } from "../../../lib/model/cluster/ha.ts";
import { firstRecord } from "../../../lib/model/cluster/ha_record.ts";
import { LEASE_FIELD, type LeaseHost } from "../../../lib/model/lease.ts";
import { ClusterObjects } from "../../../lib/registry/cluster_objects.ts";
import { HaRecords, type StoredHaRecord } from "../../../lib/registry/ha_records.ts";
import { HOST_SETTINGS } from "../../../lib/registry/host_settings.ts";
import { systemClock } from "../../../lib/std/clock.ts";
import type { FaultHook } from "../../../lib/std/fault.ts";
import { Operations } from "../../../lib/vm/operations/operations.ts";
import { eventually } from "../monitored_host.ts";
import { ScriptedPeers } from "../scripted_peers.ts";
import { diskAt } from "../shared_storage.ts";
import { VmHost } from "../vm_host.ts";
import { numberedUuid } from "../vm_info.ts";
import { SMALL_VMDEF } from "../vmdef_examples.ts";

/** The second host of a {@link HaHost}. */
export const OTHER = numberedUuid(2000);
const POLICY = { ...DEFAULT_OWNER_POLICY, acceptsNoWatchdog: true };

/**
 * One host with the real observer, core and executor, on libvirt's test driver and real records. sanlock and
 * the other host are scripted. A step is only taken on request, and the time of the core is virtual.
 */
export class HaHost implements AsyncDisposable {
  /** What sanlock says of the other host. */
  otherLease: LeaseHost["state"] = "live";
  /** How often the other host has joined the lockspace. */
  otherGeneration = 1;
  /** Whether a fence device has powered the other host off. */
  isOtherFenced = false;
  /** Whether the version of the other host has high availability. */
  otherRestarts = true;
  readonly #loop: HaLoop;
  #now = 0;

  private constructor(
    readonly host: VmHost,
    readonly peers: ScriptedPeers,
    readonly records: HaRecords,
    readonly operations: Operations,
  ) {
    const { storage, registry, vms, shared, host: { hypervisor, monitor, inventory, health } } = host;
    const done = (value?: unknown) => ({ value: () => Promise.resolve(value) });
    const hosts = (): LeaseHost[] => [
      { id: 1, uuid: this.self, generation: 1, state: "live" },
      { id: 2, uuid: OTHER, generation: this.otherGeneration, state: this.otherLease },
    ];
    const deaths = () =>
      new Map(this.isOtherFenced ? [[OTHER, { generation: this.otherGeneration, proof: "fence" }]] : []);
    Object.defineProperties(storage.leases, {
      mode: { value: "auto" },
      member: { value: { id: 1, timing: { ioTimeoutS: 2, fireTimeoutS: 10 } } },
      areUsed: done(true),
      requireReady: done(),
      create: done(),
      hold: { value: () => Promise.resolve(new AsyncDisposableStack()) },
      knownHosts: { value: () => Promise.resolve(hosts()) },
      deaths: { value: () => Promise.resolve(deaths()) },
    });
    const member = (uuid: string) => ({
      peer: {
        uuid,
        name: "other",
        address: "",
        port: 0,
        prototype: !this.otherRestarts,
        capabilities: new Set<string>(),
      },
      cstate: this.otherLease === "live" ? HostState.active : HostState.failed,
    });
    const parts = {
      self: this.self,
      hostSettings: new ClusterObjects(HOST_SETTINGS, { tree: shared.tree }),
      cluster: { member, unsure: undefined },
      restarts: vms.restarts,
      equipment: host.equipment,
      settings: {},
      clock: systemClock,
      metrics: new Metrics(),
      log: silentLogger,
    };
    const more = { records, registry, storage, hypervisor, monitor, inventory, operations, health };
    this.#loop = new HaLoop({ ...parts, ...more }, () => {}, () => this.#now);
  }

  static async start(fault?: FaultHook): Promise<HaHost> {
    const peers = new ScriptedPeers();
    let records: HaRecords | undefined;
    const host = await VmHost.start(fault, peers, undefined, undefined, {
      haRecords: ({ tree }) => records ??= new HaRecords({ tree }),
    });
    assert.ok(records);
    await host.vms.recover();
    const options = { host: host.host.monitor.uuid, clock: systemClock, log: silentLogger };
    const operations = host.resources.use(await Operations.open(options, host.shared.dir.at("operations")));
    return new HaHost(host, peers, records, operations);
  }

  get self(): string {
    return this.host.host.monitor.uuid;
  }

  /** Creates a VM with high availability, and starts it. */
  async protectedVm(name = "web"): Promise<string> {
    // It starts before it has its record.
    const custom = [{ name: LEASE_FIELD, value: "yes" }];
    const vmdef = { ...SMALL_VMDEF, name, custom, osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 8 }) };
    const vm = await this.host.vms.create({ vmdef, host: "" });
    await this.host.vms.boot(vm, { cloud_init: [] });
    const first = firstRecord({ host: this.self, hostGeneration: 1 }, "running", POLICY);
    await this.records.put(vm, () => ({ ...first, policy: POLICY }));
    return vm;
  }

  /** Changes the record of a VM, as another host would. */
  async amend(vm: string, fields: Partial<StoredHaRecord>): Promise<void> {
    await this.records.change(vm, (record) => ({ ...record, ...fields }));
  }

  async record(vm: string): Promise<StoredHaRecord | undefined> {
    return (await this.records.read(vm))?.value;
  }

  /** Ends a guest behind virtxd's back, and waits for libvirt's event. */
  async destroy(vm: string): Promise<void> {
    const { hypervisor, monitor } = this.host.host;
    await hypervisor.destroy(vm, { graceful: true });
    await eventually("the event", () => monitor.ends.wasJustStopped(vm));
    await monitor.refresh(vm);
  }

  /** As libvirt has it now. Undefined if the VM is not defined. */
  async runstate(vm: string): Promise<Runstate | undefined> {
    return (await this.host.host.monitor.refresh(vm))?.runstate;
  }

  /** Takes steps, each ten seconds after the one before, and waits for the actions of each. */
  async steps(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      this.#now += 10_000;
      await this.#loop.look();
      await eventually("the actions to end", () => !this.#loop.isActing);
    }
  }

  /** Takes steps until the guest of a VM runs. */
  async untilRuns(vm: string): Promise<void> {
    for (let left = 20; await this.runstate(vm) !== Runstate.running; left--) {
      assert.ok(left > 0, `the VM does not run: ${JSON.stringify(this.shown(vm))}`);
      await this.steps(1);
    }
    await this.steps(1);
  }

  /** What people were told of a VM at the last step. */
  shown(vm: string): HaVmState | undefined {
    return this.#loop.lastStatus.vms.find(({ uuid }) => uuid === vm);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#loop[Symbol.dispose]();
    await this.host[Symbol.asyncDispose]();
  }
}
