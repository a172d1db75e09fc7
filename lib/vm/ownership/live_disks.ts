// SPDX-License-Identifier: GPL-2.0-or-later
import { logPeriodicFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { escapeXml } from "../../domain_xml/xml/element.ts";
import type { DomainSummary } from "../../domain_xml/mod.ts";
import { type DiskUsage, withUsedDisks } from "../../domain_xml/writable_disks.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { seedPath } from "../../model/paths.ts";
import type { Registry } from "../../registry/registry.ts";
import { inBackground } from "../../std/background.ts";
import { Coalescer } from "../../std/coalescer.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { commonNames } from "./common_names.ts";
import type { DiskOwners } from "./disk_owners.ts";
import { disksOf } from "./registered_disks.ts";

/** Dependencies of {@link LiveDisks}. */
export interface LiveDisksOptions {
  readonly hypervisor: Pick<Hypervisor, "liveXml" | "kept" | "poolDirectory">;
  readonly monitor: Pick<HostMonitor, "domain" | "domains" | "guestDisks" | "onSample">;
  readonly registry: Registry;
  readonly storage: Pick<Storage, "paths" | "refusal">;
  readonly owners: Pick<DiskOwners, "hold" | "release">;
  readonly log: Logger;
}

/** The paths of a VM's disks that are published for other hosts. */
interface Told {
  /** Those that it has beyond its definition. */
  readonly beyond: readonly string[];
  /** Those in its definition that have another name on this host. */
  readonly common: ReadonlyMap<string, DiskUsage>;
}

/**
 * Tells other hosts about disks that they cannot see in the definitions of this host's VMs, so that nobody
 * else takes or deletes them. These are the disks that `virsh attach-disk --live` gives to guests, and those
 * that have another name on this host ({@link commonNames}). Such a VM's live XML is put beside the registry
 * as long as it, or its saved memory, has the disks, and stays there while this host is away. Since other
 * hosts may see a new file late, the disks are also recorded as the VM's.
 *
 * virsh asks nobody. So another VM may have the disk already, which can only be reported.
 */
export class LiveDisks implements AsyncDisposable {
  readonly #o: LiveDisksOptions;
  readonly #live: Registry;
  readonly #looks = new Coalescer<"all">(() => this.#look());
  /** The VMs that have a file, each with the disks for which it was written; none if that is not known. */
  readonly #recorded = new Map<string, Told>();
  /**
   * Caches which of a guest's disks its definition lacks. Usually neither the disks nor the definition have
   * changed.
   */
  readonly #compared = new WeakMap<
    readonly string[],
    { readonly xml: string; readonly beyond: readonly string[] }
  >();
  /**
   * The {@link commonNames} of each definition. The key is its summary, which stays the same object until the
   * definition changes.
   */
  readonly #common = new WeakMap<DomainSummary, ReadonlyMap<string, DiskUsage>>();
  #following: Disposable | undefined;

  constructor(options: LiveDisksOptions) {
    this.#o = options;
    this.#live = options.registry.live;
  }

  /** Compares the files that an earlier virtxd left, and from now on after each sample. */
  async start(): Promise<void> {
    for (const vm of await this.#live.list()) this.#recorded.set(vm, { beyond: [], common: new Map() });
    const look = () => inBackground(this.#looks.run("all"));
    this.#following ??= this.#o.monitor.onSample(look);
    look();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const following = this.#following;
    if (following === undefined) return;
    this.#following = undefined;
    following[Symbol.dispose]();
    // A guest that has just left must not have a file here for as long as virtxd is off.
    await this.#looks.run("all");
  }

  async #look(): Promise<void> {
    const { monitor } = this.#o;
    const here: string[] = [];
    for (const { uuid, summary } of monitor.domains()) {
      // Most VMs that are off have nothing to tell, and this runs after each sample.
      if (monitor.guestDisks(uuid)?.length !== 0 || this.#common.get(summary)?.size !== 0) here.push(uuid);
    }
    for (const vm of new Set([...here, ...this.#recorded.keys()])) {
      const beyond = this.#beyondDefinition(vm);
      if (beyond === undefined) continue;
      try {
        const told = { beyond, common: await this.#commonNames(vm) };
        if (!this.#isTold(vm, pathsOf(told))) await this.#record(vm, told);
      } catch (error) { // the next look tries again
        logPeriodicFailure(this.#o.log, "cannot record the disks of a guest", error, { vm });
      }
    }
  }

  /** Whether the VM has a file for these disks, or none if there are none. */
  #isTold(vm: string, disks: readonly string[]): boolean {
    const told = this.#recorded.get(vm);
    if (told === undefined || disks.length === 0) return told === undefined && disks.length === 0;
    return disks.join("\n") === pathsOf(told).join("\n");
  }

  /**
   * The disks that a guest has and its definition lacks, except for its cloud-init seed, or undefined if that
   * is not known now.
   */
  #beyondDefinition(vm: string): readonly string[] | undefined {
    const { monitor } = this.#o;
    const domain = monitor.domain(vm);
    if (domain === undefined) return [];
    const { xml, arriving } = domain;
    if (xml === undefined || arriving) return undefined;
    const disks = monitor.guestDisks(vm);
    if (disks === undefined || disks.length === 0) return disks;
    const known = this.#compared.get(disks);
    if (known?.xml === xml) return known.beyond;
    const beyond = disks.filter((path) => path !== seedPath(vm) && !xml.includes(`'${escapeXml(path)}'`));
    this.#compared.set(disks, { xml, beyond });
    return beyond;
  }

  /** The disks in a VM's definition that have another name on this host. */
  async #commonNames(vm: string): Promise<ReadonlyMap<string, DiskUsage>> {
    const { summary, xml = "" } = this.#o.monitor.domain(vm) ?? {};
    const known = summary && this.#common.get(summary);
    if (known !== undefined || summary === undefined) return known ?? new Map();
    const found = await commonNames(this.#o, xml);
    // While the storage is not mounted, no name leads there.
    if (await this.#o.storage.refusal({ atGlance: true }) === undefined) this.#common.set(summary, found);
    return found;
  }

  async #record(vm: string, told: Told): Promise<void> {
    const { hypervisor, monitor, owners, log } = this.#o;
    const before = this.#recorded.get(vm);
    const disks = pathsOf(told);
    const isHere = monitor.domain(vm) !== undefined;
    if (isHere && before && (await hypervisor.kept(vm)).managedSave) {
      return; // its next start continues with the saved memory, and with the disks
    }
    if (disks.length === 0) {
      // The VM may have moved. Its new host publishes the disks after its next sample. Until then only the
      // records protect them. These count only while they are new, so they are renewed.
      if (!isHere) await owners.hold(vm, ownAmong(before?.beyond ?? [], await this.#live.read(vm) ?? ""));
      await this.#live.remove(vm);
      this.#recorded.delete(vm);
    } else {
      const live = await hypervisor.liveXml(vm);
      const xml = withUsedDisks(live, new Map([...told.common, ...await commonNames(this.#o, live)]));
      await this.#live.write(vm, xml);
      for (const [path, user] of await owners.hold(vm, ownAmong(disks, xml))) {
        log.error("a guest has got a disk of another VM; detach it from one of them", { vm, path, user });
      }
      this.#recorded.set(vm, told);
    }
    // If the guest has ended here, it may run on another host, and still have them.
    const has = monitor.guestDisks(vm) ?? [];
    const isGone = (path: string) => !has.includes(path) && !disks.includes(path);
    if (has.length > 0 && before) await owners.release(vm, pathsOf(before).filter(isGone));
  }
}

function pathsOf({ beyond, common }: Told): readonly string[] {
  return [...beyond, ...common.keys()];
}

/** Those of the disks that nobody but the guest may write to, by its live XML. */
function ownAmong(disks: readonly string[], xml: string): readonly string[] {
  return disksOf(xml)?.filter((path) => disks.includes(path)) ?? [];
}
