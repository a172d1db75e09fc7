// SPDX-License-Identifier: GPL-2.0-or-later
/** Diagnoses this host's guests on request, and reports the bottlenecks that last. */
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { Fault, Health } from "../../../diagnostics/health.ts";
import type { HostMonitor, LocalDomain } from "../../../host/monitor.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import type { Bottleneck, BusyNeighbour, GuestLimits, VmBottlenecks } from "../../../model/api.gen.ts";
import { Runstate } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { joined, mention, msg, safe, withFields } from "../../../model/message.ts";
import { isBelow } from "../../../model/paths.ts";
import { PosixError } from "../../../posix/errno.ts";
import type { Libc } from "../../../posix/libc.ts";
import { findBottlenecks, type HostLoad } from "./findings.ts";
import { limitsIn } from "./limits.ts";
import type { GuestRates, LoadMeter } from "./meter.ts";

/** A backup or a build may saturate something for a few minutes without being a problem. */
export const LASTING_MS = 600_000;
const HOST_BUSY_PERCENT = 90;
const NEIGHBOURS_MAX = 5;
/** A guest with less than this percentage of a CPU, or this many IOPS, disturbs nobody. */
const NOTABLE = 5;
/** Whether a definition may have a limit. */
const HAS_LIMITS = /<(iotune|bandwidth|global_quota)>/;
const NO_LIMITS: GuestLimits = { vcpus: 0, memory: 0, disks: [], nets: [] };

interface Options {
  readonly hostUuid: string;
  readonly hypervisor: Pick<Hypervisor, "liveXml">;
  readonly monitor: Pick<HostMonitor, "domain" | "domains" | "usage">;
  readonly inventory: Pick<Inventory, "host">;
  readonly poolWatch: { list(): readonly { readonly path: string }[] };
  readonly libc: Pick<Libc, "findKernelFile">;
  readonly meter: Pick<LoadMeter, "ratesOf" | "waitsOf">;
  readonly health: Health;
}

export class Bottlenecks {
  readonly #o: Options;
  /** By cause: when it was first seen, on the monotonic clock. */
  #since = new Map<string, number>();

  constructor(options: Options) {
    this.#o = options;
  }

  /** No sentence names another VM, so that only `neighbours` needs a filter. @throws VirtxError no_such_vm */
  async diagnose(vm: string, nowMs: number): Promise<VmBottlenecks> {
    const { monitor, meter, hypervisor } = this.#o;
    const domain = monitor.domain(vm);
    if (domain === undefined) throw unknownVm(vm, "diagnose");
    const unmeasured = { seconds: 0, items: [], neighbours: [], samples: meter.waitsOf(vm) };
    if (domain.runstate !== Runstate.running) return { ...unmeasured, summary: "It is not running." };
    const limits = limitsIn(await hypervisor.liveXml(vm));
    const rates = meter.ratesOf(vm, nowMs);
    if (rates === undefined) {
      return { ...unmeasured, limits, summary: "It has not been measured yet; that takes two samples." };
    }
    const host = this.#hostLoad();
    const items = findBottlenecks(rates, limits, host);
    const seconds = Math.round(rates.seconds);
    const unknown = rates.cpuWait === undefined ? " Its CPU wait is unknown." : "";
    return {
      summary: sentences(items) || `No bottleneck was measured in ${seconds} s.${unknown}`,
      seconds,
      // They name only what the VM itself has.
      items: items.map((item) => ({ ...item, ...withFields("message", safe(item.message)) })),
      cpuwait: rates.cpuWait,
      hostcpu: host.cpu,
      limits,
      neighbours: [...this.#busiestOnCpu(nowMs, vm), ...this.#busiestOnPools(nowMs, vm, host)],
      samples: unmeasured.samples,
    };
  }

  /** Raises a problem for each guest that has been held back for {@link LASTING_MS}, and for a full host. */
  async reportLasting(nowMs: number): Promise<void> {
    const { monitor, meter, health } = this.#o;
    const host = this.#hostLoad();
    const faults = new Map<string, Fault>();
    for (const domain of [...monitor.domains()]) {
      const rates = meter.ratesOf(domain.uuid, nowMs);
      const items = rates ? await this.#imposedOn(domain, rates, host) : [];
      if (items.length === 0) continue;
      const reason = msg`VM "${mention.vm(domain.summary.name, domain.uuid)}": ${
        safe(sentences(items).slice(0, -1))
      }`;
      faults.set(`bottleneck of ${domain.uuid}`, { code: "vm_slow", subject: `vm:${domain.uuid}`, reason });
    }
    if (host.cpu >= HOST_BUSY_PERCENT) faults.set("busy CPUs", this.#hostFault(host, nowMs));
    for (const cause of this.#since.keys()) if (!faults.has(cause)) health.clear(cause);
    this.#since = new Map(faults.keys().map((cause) => [cause, this.#since.get(cause) ?? nowMs]));
    for (const [cause, fault] of faults) {
      if (nowMs - (this.#since.get(cause) ?? nowMs) >= LASTING_MS) health.report(cause, fault);
    }
  }

  /** A guest that merely uses all that it was given is no problem. Few guests cost a call to libvirt. */
  async #imposedOn(
    { uuid, xml = "" }: LocalDomain,
    rates: GuestRates,
    host: HostLoad,
  ): Promise<Bottleneck[]> {
    const imposed = (limits: GuestLimits): Bottleneck[] =>
      findBottlenecks(rates, limits, host).filter(({ kind }) =>
        kind !== "cpu_busy" && kind !== "guest_memory"
      );
    const disks = rates.disks.map(({ target }) => ({ target, path: target }));
    if (!HAS_LIMITS.test(xml) && imposed({ ...NO_LIMITS, disks }).length === 0) return [];
    try {
      return imposed(limitsIn(await this.#o.hypervisor.liveXml(uuid)));
    } catch (error) {
      if (error instanceof VirtxError) return []; // it has ended, or its hang is a problem of its own
      throw error;
    }
  }

  #hostFault(host: HostLoad, nowMs: number): Fault {
    const { inventory, hostUuid } = this.#o;
    const name = mention.host(inventory.host(hostUuid)?.def.name ?? "", hostUuid);
    const guests = this.#busiestOnCpu(nowMs);
    const busiest = guests.map(({ name, uuid, value }) => msg`VM "${mention.vm(name, uuid)}" (${value} %)`);
    const users = busiest.length > 0 ? msg`the busiest are ${joined(busiest, ", ")}` : msg`no guest is busy`;
    const [first] = guests;
    const vm = first && mention.vm(first.name, first.uuid);
    return {
      code: "host_cpu_busy",
      remedy: first
        ? msg`Limit VM "${vm}", which takes ${first.value} %, with [virtx vm update ${vm} --cpu-quota PERCENT]`
        : msg`Find the process that takes the CPUs with top on the host`,
      reason: msg`the CPUs of host "${name}" are ${host.cpu} % busy; ${users}`,
    };
  }

  #busiestOnCpu(nowMs: number, except?: string): readonly BusyNeighbour[] {
    return this.#busiest("cpu", nowMs, except, ({ cpu }) => cpu);
  }

  #busiestOnPools(nowMs: number, vm: string, { poolOf }: HostLoad): readonly BusyNeighbour[] {
    const poolsOf = (uuid: string): ReadonlyMap<string | undefined, string | undefined> =>
      new Map(this.#o.monitor.usage.counters(uuid)?.disks.map(({ name, path = "" }) => [name, poolOf(path)]));
    const own = new Set(poolsOf(vm).values());
    return this.#busiest("disk", nowMs, vm, ({ disks }, uuid) => {
      const pools = poolsOf(uuid);
      const shared = disks.filter(({ target }) => own.has(pools.get(target)));
      return Math.round(shared.reduce((sum, { iops: [reads, writes] }) => sum + reads + writes, 0));
    });
  }

  #busiest(
    resource: BusyNeighbour["resource"],
    nowMs: number,
    except: string | undefined,
    valueOf: (rates: GuestRates, uuid: string) => number,
  ): readonly BusyNeighbour[] {
    return [...this.#o.monitor.domains()].flatMap(({ uuid, summary: { name } }) => {
      const rates = uuid === except ? undefined : this.#o.meter.ratesOf(uuid, nowMs);
      const value = rates ? valueOf(rates, uuid) : 0;
      return value >= NOTABLE ? [{ uuid, name, resource, value }] : [];
    }).sort((a, b) => b.value - a.value).slice(0, NEIGHBOURS_MAX);
  }

  #hostLoad(): HostLoad {
    const { inventory, hostUuid, poolWatch } = this.#o;
    const { used = 0, total = 0 } = inventory.host(hostUuid)?.resources.cpu ?? {};
    const pools = poolWatch.list().map(({ path }) => path).sort((a, b) => b.length - a.length);
    return {
      cpu: total > 0 ? Math.round(100 * used / total) : 0,
      memoryStall: this.#memoryStall(),
      poolOf: (path) => pools.find((pool) => isBelow(path, pool)),
    };
  }

  #memoryStall(): number {
    try {
      const pressure = this.#o.libc.findKernelFile("/proc/pressure/memory") ?? "";
      return Number(/^some avg10=([\d.]+)/.exec(pressure)?.[1] ?? 0);
    } catch (error) {
      if (error instanceof PosixError) return 0; // the kernel was booted with psi=0
      throw error;
    }
  }
}

function sentences(items: readonly Bottleneck[]): string {
  return items.map(({ message }) => `${message}.`).join(" ");
}
