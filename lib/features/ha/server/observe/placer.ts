// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { parsePlatform } from "../../../../domain_xml/platform.ts";
import { showDomain } from "../../../../domain_xml/show.ts";
import { watchdogDelayS, whyNoResetInTime } from "../../../../lease/watchdog.ts";
import type { HostSettings } from "../../../../model/cluster/host_settings.ts";
import type { MigrationVerdict } from "../../../../model/vm.ts";
import type { PlacementVm } from "../../../../placement/facts.ts";
import { placementHost, placementVm, residentsOf } from "../../../../placement/from_inventory.ts";
import { Placement } from "../../../../placement/placement.ts";
import type { StoredHaRecord } from "../../../../registry/ha_records.ts";
import type { Placer } from "../../model/decide/types.ts";
import { lacking } from "./fitness.ts";
import type { HaParts } from "./parts.ts";

/** How long it is believed what a VM needs, and whether this host has that. */
const NEEDS_MS = 10_000;

/** What is known of a VM that may have to be placed. */
interface Needs {
  /** Undefined if no host has registered a definition that can be read. */
  readonly vm: PlacementVm | undefined;
  /** Why this host cannot take it. Only this host knows. */
  readonly lacks: string | undefined;
  readonly at: number;
}

/** Places VMs by their definitions on the shared storage, since their hosts may be dead. */
export class Placers {
  readonly #o: HaParts;
  readonly #needs = new Map<string, Needs>();

  constructor(parts: HaParts) {
    this.#o = parts;
  }

  /** Finds out what a VM needs, unless that was done recently. @throws VirtxError of the storage */
  async prepare(uuid: string, record: StoredHaRecord): Promise<void> {
    const { self, registry, monitor } = this.#o;
    if (performance.now() - (this.#needs.get(uuid)?.at ?? -Infinity) < NEEDS_MS) return;
    const files = await registry.everywhere(uuid);
    const xml = (files.find(({ host }) => host === record.host) ?? files[0])?.xml ??
      monitor.domain(uuid)?.xml;
    const vm = xml === undefined ? undefined : ifReadable(() => ({
      ...placementVm(uuid, "", showDomain(uuid, xml).def),
      arch: parsePlatform(xml).arch,
    }));
    const isGuest = record.host !== self && xml !== undefined && vm !== undefined;
    const noReset = isGuest && !record.policy.acceptsNoWatchdog &&
      whyNoResetInTime(await watchdogDelayS(), this.#o.storage.leases.member?.timing.fireTimeoutS);
    const lacks = noReset ? `it ${noReset}` : isGuest ? await lacking(this.#o, { uuid, xml }) : undefined;
    this.#needs.set(uuid, { vm, lacks, at: performance.now() });
  }

  /** Forgets a VM that needs no host. */
  forget(uuid: string): void {
    this.#needs.delete(uuid);
  }

  /** A placer for one step. It only knows the VMs that were prepared. */
  make(records: ReadonlyMap<string, StoredHaRecord>, settings: ReadonlyMap<string, HostSettings>): Placer {
    const { self, inventory } = this.#o;
    const placement = failoverPlacement(this.#o, settings);
    const vmOf = (uuid: string) => {
      const vm = this.#needs.get(uuid)?.vm;
      return vm && { ...vm, host: inventory.vm(uuid)?.host ?? "" };
    };
    return {
      rank: (uuid, among) => {
        const vm = vmOf(uuid), record = records.get(uuid);
        const verdicts = new Map((vm ? placement.rank(vm) : []).map((verdict) => [verdict.host, verdict]));
        const reasons = new Map<string, string>();
        for (const host of among) {
          const isHome = host === record?.host;
          const reason = vm === undefined
            ? "its definition cannot be read"
            : isHome
            ? refusal(verdicts.get(host), inventory.claimsOf(host).has(uuid))
            : tie(record) ?? (host === self ? this.#needs.get(uuid)?.lacks : undefined) ??
              refusal(verdicts.get(host), false);
          if (reason !== undefined) reasons.set(host, reason);
        }
        const fitting = [...verdicts.keys()].filter((host) => among.includes(host) && !reasons.has(host));
        const lateness = (host: string): number => settings.get(host)?.cordon ? 1 : 0;
        return { hosts: fitting.sort((a, b) => lateness(a) - lateness(b)), reasons };
      },
      reserve(uuid, host) {
        const vm = vmOf(uuid);
        if (vm !== undefined) placement.move(vm, host);
      },
    };
  }
}

/**
 * The cluster as failover sees it: by gossip, but this host as it is now. Cordoned hosts count, as a last
 * resort, because a VM that runs on one is better than a VM that is down.
 */
export function failoverPlacement(
  { self, inventory, monitor }: Pick<HaParts, "self" | "inventory" | "monitor">,
  settings: ReadonlyMap<string, HostSettings>,
): Placement {
  const hosts = Array.from(inventory.hosts(), (host) => ({
    ...placementHost(host.uuid === self ? monitor.withPresentVms(host) : host, settings.get(host.uuid)),
    isCordoned: false,
  }));
  return new Placement(hosts, residentsOf(inventory.vms()));
}

/** Why a VM goes to no other host. */
function tie(record: StoredHaRecord | undefined): string | undefined {
  return record?.policy.class === "home" ? "the VM's class is home" : record?.unfit;
}

/** @param hasIt whether the VM is defined there. Then it was admitted, even if memory is overcommitted */
function refusal(verdict: MigrationVerdict | undefined, hasIt: boolean): string | undefined {
  if (verdict === undefined) return "its state is unknown";
  const hard = verdict.obstacles.filter(({ code, soft }) => !soft && !(hasIt && code === "memory"));
  return hard.map(({ message }) => message).join(", ") || undefined;
}
