// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { msg, withFields } from "../../model/message.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { NO_RULES, rulesOf } from "../../model/placement_rules.ts";
import type { MigrationObstacle, MigrationVerdict } from "../../model/vm.ts";
import { isRule, type PlacementVm } from "../../placement/facts.ts";
import { placementHost, residentsOf } from "../../placement/from_inventory.ts";
import { Placement } from "../../placement/placement.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import { Offers } from "../../placement/offers.ts";

/** Dependencies of {@link TargetRanking}. */
export interface TargetRankingOptions {
  readonly inventory: Pick<Inventory, "host" | "hosts" | "vm" | "vms" | "claimsOf">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domain">;
  readonly hostSettings: Pick<HostSettingsRecords, "all">;
  readonly platform?: Pick<ClusterPlatform, "offers">;
  /** The target of each migration that is under way from this host, by VM. */
  readonly departures: () => ReadonlyMap<string, string>;
}

/** What the placement says of a host. The host itself is asked about everything else. */
export interface RankedTarget {
  readonly host: string;
  readonly name: string;
  /** What is against it without asking it. */
  readonly obstacles: readonly MigrationObstacle[];
  readonly penalty: number;
  /**
   * The load with the VMs that are on their way there, or 0 if there are none. The host cannot know it yet.
   */
  readonly load: number;
}

/** How many hosts are asked whether they can take a VM. In a large cluster one of the best will do. */
const ASKED = 16;
const UNASKED: MigrationObstacle = {
  code: "unasked",
  ...withFields("message", msg`only the ${ASKED} best hosts are asked; name this one to check it`),
};

/** Applies the placement to the targets of migrations from this host. */
export class TargetRanking {
  readonly #o: TargetRankingOptions;

  constructor(options: TargetRankingOptions) {
    this.#o = options;
  }

  /**
   * All other hosts. Only the best of those that fit as far as is known are to be asked. Each of the rest has
   * a hard obstacle, so that users are told why.
   */
  async candidates(check: TargetCheck): Promise<readonly RankedTarget[]> {
    const { verdicts, awaiting } = await this.#rank(check);
    const asked = check.needs ? Infinity : ASKED; // the few that have a certain device may be the busiest
    return verdicts.filter(({ host }) => host !== this.#o.monitor.uuid).map((verdict, at) => {
      const target = ranked(verdict, awaiting);
      // A budget changes with each stop, and gossip lags, so a host that only seems to be full is asked.
      const mayHaveRoom = at < ASKED && !awaiting.has(verdict.host) &&
        this.#o.inventory.host(verdict.host)?.resources.memorybudget !== undefined &&
        verdict.obstacles.every(({ code, soft }) => soft || code === "memory");
      if (!verdict.fits && !mayHaveRoom) return { ...target, obstacles: verdict.obstacles };
      return at < asked ? target : { ...target, obstacles: [UNASKED] };
    });
  }

  /**
   * A host that a user has named. Affinity only warns then, since otherwise no member of a group could be the
   * first to move.
   */
  async named(check: TargetCheck, host: string): Promise<RankedTarget> {
    const { verdicts, awaiting } = await this.#rank(check);
    const verdict = verdicts.find((verdict) => verdict.host === host);
    if (verdict === undefined || host === this.#o.monitor.uuid) {
      return { host, name: host, obstacles: [], penalty: 0, load: 0 };
    }
    const target = ranked(verdict, awaiting);
    const obstacles = target.obstacles.map((obstacle) =>
      obstacle.code === "affinity" ? { ...obstacle, soft: true as const } : obstacle
    );
    return { ...target, obstacles };
  }

  async #rank(check: TargetCheck) {
    const { vm: uuid, arch, emulator, machine, parts = [] } = check;
    const { memoryMiB, hugepages, vcpus, isDormant, ignoresMemory } = check;
    const { inventory, monitor, hostSettings, platform } = this.#o;
    // A host that seems to lack its hardware comes last. If it is asked, its own answer counts.
    const offers = platform && new Offers(await platform.offers());
    const lacking = offers?.lacking({ arch, emulator, machine, parts }, "all");
    const settings = await hostSettings.all();
    const memoryOf = (vm: string) => monitor.domain(vm)?.stats.memory_capacity;
    const placement = new Placement(
      Array.from(inventory.hosts(), (host) => placementHost(host, settings.get(host.uuid))),
      residentsOf(inventory.vms()).map((vm) => ({ ...vm, memoryMiB: memoryOf(vm.uuid) })),
    );
    const departures = this.#o.departures();
    for (const [vm, target] of departures) {
      // Once the target shows the VM, it counts its memory by itself.
      const isCounted = inventory.claimsOf(target).has(vm);
      const demand = { memoryMiB: isCounted ? 0 : memoryOf(vm) ?? 0, hugepages: false, vcpus: 0 };
      placement.move({ ...this.#resident(vm), ...demand }, target);
    }
    const verdicts = placement.rank({
      ...this.#resident(uuid),
      arch,
      lacking,
      memoryMiB,
      hugepages,
      vcpus,
      isDormant,
      ignoresMemory,
    });
    return { verdicts, awaiting: new Set(departures.values()) };
  }

  #resident(uuid: string): Pick<PlacementVm, "uuid" | "name" | "host" | "rules"> {
    const { inventory, monitor } = this.#o;
    const known = monitor.domain(uuid)?.summary ?? inventory.vm(uuid);
    const rules = known ? rulesOf(known.custom) : NO_RULES;
    return { uuid, name: known?.name ?? uuid, host: monitor.uuid, rules };
  }
}

function ranked(verdict: MigrationVerdict, awaiting: ReadonlySet<string>): RankedTarget {
  const { host, name, obstacles, penalty = 0, load } = verdict;
  return { host, name, obstacles: obstacles.filter(isRule), penalty, load: awaiting.has(host) ? load : 0 };
}
