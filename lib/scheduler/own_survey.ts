// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { needsInXml, platformNeeds, platformNeedsInXml } from "../domain_xml/checks/needs.ts";
import { parsePlatform } from "../domain_xml/platform.ts";
import { showDomain } from "../domain_xml/show.ts";
import type { DomainSummary } from "../domain_xml/summary.ts";
import type { Equipment } from "../host/equipment.ts";
import type { HostMonitor, LocalDomain } from "../host/monitor.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { diskRef } from "../model/storage/disk_ref.ts";
import { NetType } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { countedMiB } from "../model/hardware.ts";
import { isKeptDisk, isKeptNet } from "../model/definition/kept.ts";
import { TOLD_TEXT_MAX } from "../model/limits.ts";
import { needsIn } from "../model/definition/needs.ts";
import type { PoolView } from "../model/storage/pool.ts";
import { allDisks, vcpus, type Vmdef } from "../model/vm.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { Survey, SurveyQuestion, VmNeeds } from "../wire/surveys.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import type { VmQueue } from "../vm/queue/queue.ts";
import { COPIES } from "../vm/queue/rules.ts";
import { hardwareNeedsInXml } from "../domain_xml/checks/hardware_needs.ts";

const SETTINGS_MS = 1_000;

/** Dependencies of {@link OwnSurvey}. */
export interface OwnSurveyOptions {
  readonly inventory: Pick<Inventory, "host">;
  readonly monitor: Pick<
    HostMonitor,
    "uuid" | "domains" | "bridges" | "uplinks" | "hasBridge" | "withPresentVms" | "isDormant"
  >;
  readonly hypervisor: Pick<Hypervisor, "activeNetworks">;
  readonly hostSettings: Pick<HostSettingsRecords, "of">;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly storage: Pick<Storage, "disks">;
  readonly vms: { readonly primitives: { readonly queue: Pick<VmQueue, "has"> } };
  readonly poolWatch: { list(): readonly Pick<PoolView, "path" | "fault">[] };
}

/** Tells what this host has, and what its VMs need. */
export class OwnSurvey {
  readonly #o: OwnSurveyOptions;
  /** The key is the summary of a definition, which stays the same object until the definition changes. */
  readonly #needs = new WeakMap<DomainSummary, VmNeeds>();

  constructor(options: OwnSurveyOptions) {
    this.#o = options;
  }

  /** @throws VirtxError unavailable: libvirt is away */
  async answer({ vms, vm, nets, disks, needs, platform }: SurveyQuestion): Promise<Survey> {
    const { inventory, monitor, hypervisor, poolWatch } = this.#o;
    const host = inventory.host(monitor.uuid);
    if (host === undefined) throw new VirtxError("starting", "this host has not measured itself yet");
    const networks = nets.some(({ nettype }) => nettype === NetType.network)
      ? await hypervisor.activeNetworks()
      : [];
    const reached: string[] = [];
    for (const path of disks) if (await this.#reaches(path)) reached.push(path);
    const lacks = await this.#o.equipment.lacks([...needs ?? [], ...platform ?? []]);
    const isMet = (need: string): boolean => !lacks.some((lack) => lack.need === need);
    // Another host may just have changed the limits. Without the storage, the cached ones apply.
    await settlesWithin(SETTINGS_MS, this.#o.hostSettings.of(monitor.uuid));
    const { memory, hp, memorybudget } = monitor.withPresentVms(host).resources;
    return {
      memory: memory.availablevms,
      hp: hp.availablevms,
      memorybudget,
      nets: nets.filter(({ name, nettype }) =>
        nettype === NetType.network ? networks.includes(name) : monitor.hasBridge(name, { orSwitch: true })
      ),
      disks: reached,
      ...needs && { needs: needs.filter(isMet) },
      ...platform && { platform: platform.filter(isMet) },
      pools: poolWatch.list().map(({ path, fault }) => ({ path, usable: fault === undefined })),
      vms: [...monitor.domains()].flatMap((domain) => vms || domain.uuid === vm ? this.#needsOf(domain) : []),
    };
  }

  /**
   * What guests of this host can be connected to.
   * @throws VirtxError unavailable: libvirt is away
   */
  async networks(): Promise<Survey["nets"]> {
    const networks = await this.#o.hypervisor.activeNetworks();
    return [
      ...this.#o.monitor.bridges().map((name) => ({ name, nettype: NetType.bridge })),
      ...networks.map((name) => ({ name, nettype: NetType.network })),
    ];
  }

  /** The devices on which a managed VLAN can be. */
  uplinks(): readonly string[] {
    return this.#o.monitor.uplinks();
  }

  async #reaches(path: string): Promise<boolean> {
    if (diskRef(path).access === "login") return false; // a survey must not open connections
    try {
      await this.#o.storage.disks.identify(path, { atGlance: true });
      return true;
    } catch (error) {
      if (error instanceof VirtxError) return false;
      throw error;
    }
  }

  #needsOf({ uuid, summary, xml, stats }: LocalDomain): VmNeeds[] {
    if (xml === undefined) return [];
    const needs = this.#needs.getOrInsertComputed(summary, () => needsOfXml(uuid, xml));
    return [{
      ...needs,
      mhz: Math.round(stats.mhz_used),
      ...this.#o.monitor.isDormant(uuid) && { dormant: true },
      ...this.#o.vms.primitives.queue.has(uuid, ...COPIES, "merge", "sparsify") && { busy: true },
    }];
  }
}

/** What a definition needs. iSCSI disks are left out, because a host would have to log in to check them. */
export function needsOf(
  uuid: string,
  def: Vmdef,
  needs = needsIn(def),
  platform = platformNeeds(def),
): VmNeeds {
  return {
    uuid,
    ...needs.length > 0 && { needs },
    ...platform.length > 0 && { platform },
    memory: countedMiB(def),
    hp: def.memory.hp,
    vcpus: vcpus(def.cpudef),
    mhz: 0,
    nets: def.nets.filter((net) => !isKeptNet(net)).map(({ name, nettype }) => ({ name, nettype })),
    disks: allDisks(def).filter((disk) => !isKeptDisk(disk)).map(({ path }) => path)
      .filter((path) => path !== "" && diskRef(path).access !== "login"),
  };
}

/** The same for libvirt's XML, which also shows what ties a VM to its host. */
export function needsOfXml(uuid: string, xml: string): VmNeeds {
  const [tie] = ifReadable(() => parsePlatform(xml).bound) ?? [];
  const needs = {
    ...needsOf(uuid, showDomain(uuid, xml).def, needsInXml(xml), platformNeedsInXml(xml)),
    hardware: hardwareNeedsInXml(xml),
  };
  return tie === undefined ? needs : { ...needs, bound: `the VM has ${tie}`.slice(0, TOLD_TEXT_MAX) };
}
