// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { DomainContext } from "../domain_xml/context.ts";
import { readCpuModel, UNPROMISED_FEATURES } from "../domain_xml/host/cpu_model.ts";
import { element, printXml } from "../domain_xml/xml/element.ts";
import { readXml } from "../domain_xml/xml/read.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import type { ClusterCpu } from "../model/api.gen.ts";
import { CLUSTER_CPU, withClusterCpu } from "../model/cluster/cluster_cpu.ts";
import { Firmware } from "../model/enums.ts";
import { fieldIssue, isAway, VirtxError } from "../model/error.ts";
import { machineVersion, resolveMachine } from "../model/cluster/machine_type.ts";
import type { Vmdef } from "../model/vm.ts";
import { type MessageLike, msg } from "../model/message.ts";
import type { Libc } from "../posix/libc.ts";
import type { PlatformRecord, PlatformRecords } from "../registry/platform_record.ts";
import type { Clock } from "../std/clock.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { isSameData } from "../std/json.ts";
import { defaultAioModes } from "./aio_modes.ts";
import type { HostMonitor } from "./monitor.ts";
import { published } from "../libvirt/host_offers.ts";
import type { HostOffer } from "../model/definition/host_offer.ts";
import { isDefect } from "../diagnostics/defect.ts";
import { settlesWithin } from "../std/timeout.ts";

/** Dependencies of {@link ClusterPlatform}. */
export interface ClusterPlatformOptions {
  readonly hypervisor: Pick<Hypervisor, "expandCpu" | "offers">;
  readonly monitor: Pick<HostMonitor, "uuid" | "context">;
  readonly inventory: Pick<Inventory, "hosts">;
  readonly storage: { refusal(): Promise<VirtxError | undefined> };
  readonly libc?: Pick<Libc, "findKernelFile">;
  readonly records: PlatformRecords;
  readonly clock: Clock;
}

/** How many records are read at a time. */
const READERS = 8;
/** How long a record is cached, to keep creates cheap in a large cluster: a minute at 1,000 hosts. */
const CACHE_MS_PER_HOST = 60;
/** How long placement waits for this host's own offer. */
const OWN_OFFER_MS = 5_000;

interface Cached {
  readonly generation: number;
  readonly record: PlatformRecord | undefined;
}

/** The CPU models and machine types that all hosts have. Throws errors of libvirt and the storage. */
export class ClusterPlatform {
  readonly #o: ClusterPlatformOptions;
  readonly #cache = new Map<string, Cached>();
  /** By CPU model. libvirt never redefines one. */
  readonly #features = new Map<string, readonly string[]>();
  #checkedAt = -Infinity;
  #published: PlatformRecord | undefined;

  constructor(options: ClusterPlatformOptions) {
    this.#o = options;
  }

  /** Records what this host has, if that has changed. */
  async publish(): Promise<void> {
    const { records, monitor, storage, hypervisor } = this.#o;
    const offer = await hypervisor.offers.current();
    const value = { ...await this.#own(), ...offer && { offer: published(offer) } };
    if (value.domainType === "test" || isSameData(value, this.#published) || await storage.refusal()) return;
    await records.update(
      monitor.uuid,
      (now) => Promise.resolve(isSameData(now?.value, value) ? undefined : { value }),
    );
    this.#published = value;
  }

  /** This host's context, with its offer, and the machine types and AIO modes that all hosts have. */
  async context(firmware: Firmware): Promise<DomainContext> {
    const offer = await this.#o.hypervisor.offers.current();
    const context = { ...this.#o.monitor.context(firmware), offer, seed: crypto.randomUUID() };
    if (!context.machines?.size) return context;
    const { hosts, isComplete } = await this.#hosts();
    const aioModes = isComplete ? common(hosts, "aio") : undefined;
    return { ...context, clusterMachines: common(hosts, "machines"), aioModes };
  }

  /** What each host offers, by its UUID, without asking any. Hosts whose offer is unknown are left out. */
  async offers(): Promise<ReadonlyMap<string, HostOffer>> {
    const { inventory, monitor, hypervisor, storage } = this.#o;
    // Placement goes on without the storage or this host's libvirt, with what is known.
    const unlessDefect = (error: unknown): undefined => {
      if (isDefect(error)) throw error;
    };
    if (!await storage.refusal()) await this.#refreshRecords().catch(unlessDefect);
    const learning = hypervisor.offers.current().catch(unlessDefect);
    const own = await settlesWithin(OWN_OFFER_MS, learning) ? await learning : undefined;
    const offers = new Map<string, HostOffer>();
    for (const { uuid } of inventory.hosts()) {
      const offer = uuid === monitor.uuid ? own : this.#cache.get(uuid)?.record?.offer;
      if (offer) offers.set(uuid, offer);
    }
    return offers;
  }

  /** A host without a record, such as one of openSUSE/virtx, may not read overlays with subclusters. */
  async readsSubclusters(): Promise<boolean> {
    return (await this.#hosts()).isComplete;
  }

  /** The best CPU model: one that all hosts run as a whole if possible, and the one with most features. */
  async cpu(): Promise<ClusterCpu> {
    const { hosts, skipped } = await this.#hosts();
    const shared = common(hosts, "features"), usable = common(hosts, "usable");
    const candidates: { model: string; features: readonly string[]; removed: string[]; flaws: number }[] = [];
    for (const model of [...common(hosts, "known")].sort()) {
      const features = await this.#featuresOf(model);
      if (!features.includes("lm")) continue; // 32 bits
      const removed = usable.has(model) ? [] : features.filter((name) => !shared.has(name));
      candidates.push({ model, features, removed, flaws: usable.has(model) ? 0 : 1 + removed.length });
    }
    // Only Intel's models list details of nested virtualisation, and no guest gets them without vmx.
    const counted = (features: Iterable<string>): string[] =>
      [...features].filter((name) => !name.startsWith("vmx-"));
    const [best] = candidates.sort((a, b) =>
      a.flaws - b.flaws || counted(b.features).length - counted(a.features).length
    );
    return {
      model: best?.model ?? "",
      removed: best?.removed ?? [],
      extra: counted(shared.difference(new Set(best?.features))).sort(),
      machines: newestMachines(common(hosts, "machines")),
      hosts: hosts.map(({ name, model, machines }) => ({ name, model, machines: newestMachines(machines) })),
      skipped,
    };
  }

  /** Replaces the CPU model "cluster". @throws VirtxError conflict: the hosts have no model in common */
  async resolve(def: Vmdef, old?: Vmdef, control?: { warn(message: MessageLike): void }): Promise<Vmdef> {
    if (def.cpudef.model !== CLUSTER_CPU) return def;
    const cpu = await this.cpu();
    if (cpu.model === "") {
      const issues = [fieldIssue("vmdef.cpudef.model", msg`the hosts have no named CPU model in common`)];
      throw new VirtxError("conflict", msg`Cannot choose a CPU model for VM "${def.name}"`, { issues });
    }
    if (cpu.skipped.length > 0) {
      control?.warn(msg`the CPU model ${cpu.model} was not checked against all hosts ([virtx cluster cpu])`);
    }
    return withClusterCpu(def, cpu, old);
  }

  async #own(): Promise<PlatformRecord> {
    const { arch, domainType, capabilities, machines: atStart = [] } = this.#o.monitor.context(Firmware.bios);
    // QEMU may have been upgraded since libvirt started.
    const machines = (await this.#o.hypervisor.offers.current())?.machines ?? atStart;
    const { model = "", added = [], removed = [] } = capabilities?.hostCpu ?? {};
    // invtsc would prevent migrations.
    const features = new Set([...await this.#featuresOf(model), ...added]).difference(
      new Set([...removed, "invtsc"]),
    );
    return {
      arch,
      domainType,
      machines: [...machines].filter((name) => machineVersion(name) > 0),
      model,
      features: [...features],
      known: [...capabilities?.knownCpuModels ?? []],
      usable: [...capabilities?.cpuModels ?? []],
      aio: this.#o.libc && domainType !== "test" ? await defaultAioModes(this.#o.libc) : [],
    };
  }

  /** Empty if libvirt cannot tell. It only describes the models of x86. */
  async #featuresOf(model: string): Promise<readonly string[]> {
    const { arch } = this.#o.monitor.context(Firmware.bios);
    if (model !== "" && arch === "x86_64" && !this.#features.has(model)) {
      const cpu = printXml(element("cpu", {}, element("arch", {}, arch), element("model", {}, model)));
      try {
        const { added } = readCpuModel(readXml(await this.#o.hypervisor.expandCpu(cpu), "cpu"));
        this.#features.set(model, added.filter((name) => !UNPROMISED_FEATURES.includes(name)));
      } catch (error) {
        if (!(error instanceof VirtxError) || isAway(error)) throw error;
      }
    }
    return this.#features.get(model) ?? [];
  }

  /** The hosts to which a VM of this host could move, with this one, and the names of the others. */
  async #hosts(): Promise<
    { hosts: (PlatformRecord & { name: string })[]; skipped: string[]; isComplete: boolean }
  > {
    const { inventory, monitor } = this.#o;
    const own = await this.#own(),
      all = [...inventory.hosts()].sort((a, b) => a.def.name < b.def.name ? -1 : 1);
    const others = all.filter(({ uuid }) => uuid !== monitor.uuid);
    await this.#refreshRecords();
    const hosts = [], skipped = [];
    for (const { uuid, def: { name } } of all) {
      const record = uuid === monitor.uuid ? own : this.#cache.get(uuid)?.record;
      if (record?.arch === own.arch && record.domainType === own.domainType) hosts.push({ ...record, name });
      else skipped.push(name);
    }
    return { hosts, skipped, isComplete: others.every(({ uuid }) => this.#cache.get(uuid)?.record) };
  }

  async #refreshRecords(): Promise<void> {
    const { inventory, monitor, records, clock } = this.#o;
    const all = Array.from(inventory.hosts(), ({ uuid }) => uuid);
    const now = clock();
    const isDue = Math.abs(now - this.#checkedAt) >= CACHE_MS_PER_HOST * all.length;
    const due = all.filter((host) => host !== monitor.uuid && (isDue || !this.#cache.has(host)));
    const changed = await records.changed(due.map((host) => [host, this.#cache.get(host)?.generation ?? 0]));
    await forEachConcurrently(READERS, changed, (host) => this.#refresh(host));
    if (isDue) this.#checkedAt = now;
  }

  async #refresh(host: string): Promise<void> {
    try {
      const { generation = 0, value: record } = await this.#o.records.read(host) ?? {};
      this.#cache.set(host, { generation, record });
    } catch (error) {
      // A damaged record must not stop all creates.
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
    }
  }
}

function common(
  [first, ...others]: readonly PlatformRecord[],
  list: "machines" | "features" | "known" | "usable" | "aio",
): ReadonlySet<string> {
  return others.reduce((all, host) => all.intersection(new Set(host[list])), new Set(first?.[list]));
}

function newestMachines(machines: Iterable<string>): string[] {
  return ["pc", "q35", "virt"].map((alias) => resolveMachine(alias, machines)).filter((name) =>
    machineVersion(name) > 0
  );
}
