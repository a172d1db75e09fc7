// SPDX-License-Identifier: GPL-2.0-or-later
import { nicsMetadata, unfilteredNics } from "../../../domain_xml/managed_nics.ts";
import type { DomainSummary } from "../../../domain_xml/mod.ts";
import { showDomain } from "../../../domain_xml/show.ts";
import { isActive, type LocalDomain } from "../../../host/local_domains.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import { orRefusal } from "../../../model/error.ts";
import { networkOf } from "../../../model/network.ts";
import type { Net } from "../../../model/vm.ts";
import { awaitedLater } from "../../../std/background.ts";
import { isSameData } from "../../../std/json.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { ManagedNic } from "../../../wire/nics.ts";

/** How long the rules wait for libvirt. After that they go by the NICs that it told before. */
const PATIENCE_MS = 2_000;

interface Reading {
  readonly nets: readonly Net[];
  readonly strays: readonly string[];
  /** The state of the domain for which nothing is left to read or record. */
  readonly settled?: Pick<LocalDomain, "summary" | "ts">;
}

/**
 * The NICs that this host's guests really have. A NIC whose move or removal waits for the next start is no
 * longer in the definition, and keeps the groups that it had last. Those are recorded in the running domain's
 * metadata, which outlasts a restart of virtxd and a migration.
 */
export class GuestNics {
  readonly #defined = new WeakMap<DomainSummary, readonly Net[]>();
  readonly #readings = new Map<string, Reading>();
  /** The reads that are under way, each with its time limit. */
  readonly #reads = new Map<string, Promise<unknown>>();

  /** @param admitted the NICs that a guest has just been given, which its metadata may lack */
  constructor(
    private readonly hypervisor: Pick<Hypervisor, "liveXml" | "setMetadata">,
    private readonly monitor: Pick<HostMonitor, "domain" | "domains">,
    private readonly admitted: (vm: string) => readonly ManagedNic[],
  ) {}

  defined({ uuid, summary, xml, flaw }: LocalDomain): readonly Net[] {
    return xml && !flaw
      ? this.#defined.getOrInsertComputed(summary, () => showDomain(uuid, xml).def.nets)
      : [];
  }

  /** As last read. Undefined if it has no guest, or libvirt has not told yet. */
  running(domain: LocalDomain): readonly Net[] | undefined {
    if (!isActive(domain)) return undefined;
    return this.#readings.get(domain.uuid)?.nets.map((net) => sameNic(this.defined(domain), net) ?? net);
  }

  /** The MAC addresses of the running guest's NICs that another tool has put on a managed network. */
  strays({ uuid }: LocalDomain): readonly string[] {
    return this.#readings.get(uuid)?.strays ?? [];
  }

  /** Reads the guests that may have changed. @param vm is read anyway, since virsh may have added a NIC */
  async refresh(vm?: string): Promise<void> {
    const active = [...this.monitor.domains()].filter((domain) => isActive(domain) && !domain.arriving);
    const uuids = new Set(active.map(({ uuid }) => uuid));
    for (const uuid of this.#readings.keys()) if (!uuids.has(uuid)) this.#readings.delete(uuid);
    const outdated = active.filter(({ uuid, summary, ts }) => {
      const { settled } = this.#readings.get(uuid) ?? {};
      return uuid === vm || settled?.summary !== summary || settled.ts !== ts;
    });
    await Promise.all(outdated.map((domain) =>
      this.#reads.getOrInsertComputed(domain.uuid, async () => {
        const read = awaitedLater(
          orRefusal(this.#read(domain)).finally(() => this.#reads.delete(domain.uuid)),
        );
        if (await settlesWithin(PATIENCE_MS, read)) await read;
      })
    ));
  }

  async #read(domain: LocalDomain): Promise<void> {
    const { uuid, summary, ts } = domain;
    const xml = await this.hypervisor.liveXml(uuid);
    const recorded = showDomain(uuid, xml).def.nets;
    const strays = recorded.some(networkOf) ? unfilteredNics(xml).map(({ mac }) => mac) : [];
    const defined = this.defined(domain);
    const before = this.#readings.get(uuid)?.nets ?? [];
    const nets = recorded.map((net) => {
      const latest = sameNic(defined, net) ?? sameNic(before, net) ??
        this.admitted(uuid).find(({ mac, network }) => mac === net.mac && network === networkOf(net));
      return latest ? { ...net, firewall: latest.firewall } : net;
    });
    this.#readings.set(uuid, { nets, strays });
    const groupsOf = (all: readonly Net[]): unknown => all.map(({ firewall = [] }) => firewall);
    if (!isSameData(groupsOf(nets), groupsOf(recorded))) {
      await this.hypervisor.setMetadata(uuid, { ...nicsMetadata(nets), live: "only" });
    }
    // A NIC is plugged in after its definition has changed, so a difference may end without another event.
    const isAsDefined = nets.length === defined.length && nets.every((net) => sameNic(defined, net));
    if (isAsDefined) this.#readings.set(uuid, { nets, strays, settled: { summary, ts } });
  }
}

function sameNic(nets: readonly Net[], wanted: Net): Net | undefined {
  return nets.find((net) => net.mac === wanted.mac && networkOf(net) === networkOf(wanted));
}
