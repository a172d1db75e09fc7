// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../cluster/inventory/inventory.ts";
import { isDefect } from "../diagnostics/defect.ts";
import { OFF } from "../model/cluster/desired_state.ts";
import { diskRef, inNetworkPool } from "../model/storage/disk_ref.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { NEEDS_MAX, parseNeed } from "../model/definition/needs.ts";
import { isBelow } from "../model/paths.ts";
import { rulesOf } from "../model/placement_rules.ts";
import type { VmInfo } from "../model/vm.ts";
import type { PlacementHost, PlacementVm } from "../placement/facts.ts";
import { networkName, placementHost } from "../placement/from_inventory.ts";
import type { HostSettingsRecords } from "../registry/host_settings.ts";
import type { Registry } from "../registry/registry.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { settlesWithin } from "../std/timeout.ts";
import { parse } from "../wire/check.ts";
import {
  type Survey,
  SURVEY_PATH,
  SURVEYED_MAX,
  type SurveyQuestion,
  SurveySchema,
  type VmNeeds,
} from "../wire/surveys.ts";
import type { OtherHosts } from "../vm/interfaces/other_hosts.ts";
import { needsOfXml, type OwnSurvey } from "./own_survey.ts";
import { startRuleOf } from "../model/definition/start_order.ts";
import type { ClusterPlatform } from "../host/cluster_platform.ts";
import type { HardwareNeeds } from "../model/definition/host_offer.ts";
import { Offers } from "../placement/offers.ts";

/** Dependencies of {@link ClusterFacts}. */
export interface ClusterFactsOptions {
  readonly hostUuid: string;
  readonly inventory: Pick<Inventory, "host" | "hosts" | "vms">;
  readonly hostSettings: Pick<HostSettingsRecords, "all">;
  readonly registry: Pick<Registry, "of">;
  readonly own: Pick<OwnSurvey, "answer">;
  readonly others: OtherHosts;
  readonly platform: Pick<ClusterPlatform, "offers">;
}

/** The answer of each host that was asked, or why there is none. */
export type Surveys = ReadonlyMap<string, Survey | string>;

/** How many hosts are asked, or definitions read, at a time, and how long a host may take. */
const CONCURRENCY = 16;
const ANSWER_MS = 5_000;

/** Collects what the placement needs to know: from the inventory, the shared storage, and the hosts. */
export class ClusterFacts {
  readonly #o: ClusterFactsOptions;

  constructor(options: ClusterFactsOptions) {
    this.#o = options;
  }

  /** All hosts, without asking any. */
  async hosts(): Promise<PlacementHost[]> {
    const { inventory, hostSettings, others } = this.#o;
    const settings = await hostSettings.all();
    return Array.from(inventory.hosts(), (host) => ({
      ...placementHost(host, settings.get(host.uuid)),
      isPrototype: others.isPrototype(host.uuid),
    }));
  }

  /** All hosts and VMs. The VMs of hosts that do not tell are read from the registry. */
  async all(): Promise<{ readonly hosts: PlacementHost[]; readonly vms: PlacementVm[] }> {
    const { inventory, registry } = this.#o;
    const hosts = await this.hosts();
    const open = hosts.filter(({ closed }) => !closed).map(({ uuid }) => uuid);
    const told = await this.ask(open, { vms: true, nets: [], disks: [] });
    // A host only speaks for its own VMs.
    const needs = new Map<string, VmNeeds>();
    for (const [host, survey] of told) {
      if (typeof survey !== "string") { for (const vm of survey.vms) needs.set(`${host} ${vm.uuid}`, vm); }
    }
    const known = [...inventory.vms()];
    await forEachConcurrently(CONCURRENCY, known.filter((vm) => !needs.has(keyOf(vm))), async (vm) => {
      const xml = await registry.of(vm.host).read(vm.uuid);
      if (xml !== undefined) needs.set(keyOf(vm), { ...needsOfXml(vm.uuid, xml), dormant: seemsDormant(vm) });
    });
    const question = questionFor([...needs.values()], (path) => diskRef(path).medium === "block");
    const answering = open.filter((host) => typeof told.get(host) !== "string");
    const isNeeded = question.nets.length + question.disks.length > 0 ||
      (question.needs ?? question.platform) !== undefined;
    const surveys = new Map([...told, ...isNeeded ? await this.ask(answering, question) : []]);
    const offers = await this.offers();
    const reach = new Reach(question, surveys, offers);
    const vms = known.map((vm) => {
      const its = needs.get(keyOf(vm)) ?? unknownNeeds(vm);
      const arch = inventory.host(vm.host)?.def.cpuarch.arch;
      const isOff = OFF.includes(vm.lastrunstate);
      // Without a report of its hardware, only the machine type is known.
      const lacking = offers.lacking(its.hardware ?? machineOnly(its));
      return { ...reach.vm(vm, its), lacking, arch, isOff, isDormant: its.dormant, isBusy: its.busy };
    });
    return { hosts: hosts.map((host) => reach.host(host)), vms };
  }

  /** The virtual hardware of all hosts, without asking any. */
  async offers(): Promise<Offers> {
    return new Offers(await this.#o.platform.offers());
  }

  /** The needs of a registered VM. Only its XML has them all. */
  async registeredNeeds({ uuid, host }: Pick<VmInfo, "uuid" | "host">): Promise<VmNeeds | undefined> {
    const xml = await this.#o.registry.of(host).read(uuid);
    return xml === undefined ? undefined : needsOfXml(uuid, xml);
  }

  /** Asks hosts. This one is asked like the others, because its storage may hang. */
  async ask(hosts: readonly string[], question: SurveyQuestion): Promise<Surveys> {
    const surveys = new Map<string, Survey | string>();
    await forEachConcurrently(CONCURRENCY, hosts, async (host) => {
      try {
        surveys.set(host, await this.#survey(host, question));
      } catch (error) {
        if (isDefect(error)) throw error;
        const isUnknown = error instanceof VirtxError && ["not_found", "unimplemented"].includes(error.kind);
        surveys.set(host, isUnknown ? "it runs openSUSE/virtx" : errorMessage(error));
      }
    });
    return surveys;
  }

  async #survey(host: string, body: SurveyQuestion): Promise<Survey> {
    const { hostUuid, own, others } = this.#o;
    if (others.isPrototype(host)) throw new VirtxError("unimplemented", "it runs openSUSE/virtx");
    if (host !== hostUuid) {
      const answer = await others.ask(host, {
        method: "POST",
        path: SURVEY_PATH,
        body,
        timeoutMs: ANSWER_MS,
      });
      return parse(SurveySchema, answer, "its answer");
    }
    const answer = own.answer(body);
    if (await settlesWithin(ANSWER_MS, answer)) return await answer;
    throw new VirtxError("timeout", "its libvirt or storage does not answer in time");
  }
}

/** The question that finds out which hosts have the networks of these VMs, and the chosen disks. */
export function questionFor(vms: readonly VmNeeds[], isAsked: (path: string) => boolean): SurveyQuestion {
  const nets = new Map(vms.flatMap(({ nets }) => nets).map((net) => [networkName(net), net]));
  const disks = new Set(vms.flatMap(({ disks }) => disks).filter(isAsked));
  const needs = new Set(vms.flatMap(({ needs = [] }) => needs));
  const platform = new Set(vms.flatMap(({ platform = [] }) => platform));
  return {
    vms: false,
    ...platform.size > 0 && { platform: [...platform].slice(0, NEEDS_MAX) },
    ...needs.size > 0 && { needs: [...needs].slice(0, NEEDS_MAX) },
    nets: [...nets.values()].slice(0, SURVEYED_MAX),
    disks: [...disks].slice(0, SURVEYED_MAX),
  };
}

/**
 * Adds the answers of hosts to the facts of the placement. A disk that no host has does not count, because it
 * is yet to be made.
 */
export class Reach {
  readonly #surveys: Surveys;
  readonly #offers: Offers | undefined;
  readonly #nets: ReadonlySet<string>;
  readonly #disks: ReadonlySet<string>;
  readonly #needs: ReadonlySet<string>;
  readonly #platform: readonly string[];
  /** The pools below /vms/ds, the deepest first. A host without /vms is closed anyway. */
  readonly #pools: readonly string[];

  constructor(question: SurveyQuestion, surveys: Surveys, offers?: Offers) {
    const answers = [...surveys.values()].filter((survey) => typeof survey !== "string");
    const pools = new Set(answers.flatMap(({ pools }) => pools.map(({ path }) => path)));
    this.#surveys = surveys;
    this.#offers = offers;
    this.#platform = question.platform ?? [];
    this.#needs = new Set([...question.needs ?? [], ...this.#platform]);
    this.#nets = new Set(question.nets.map(networkName));
    this.#disks = new Set(answers.flatMap(({ disks }) => disks)).intersection(new Set(question.disks));
    this.#pools = [...pools].filter((path) => diskRef(path).inFilePool || inNetworkPool(path)).sort((a, b) =>
      b.length - a.length
    );
  }

  host(host: PlacementHost): PlacementHost {
    const survey = this.#surveys.get(host.uuid);
    if (survey === undefined || typeof survey === "string") {
      return {
        ...host,
        unchecked: `its networks and storage were not checked${survey ? `: ${survey}` : ""}`,
      };
    }
    const { memory, hp, cpu } = host.resources;
    const judgedByOffer = this.#offers?.has(host.uuid)
      ? this.#platform.filter((need) => parseNeed(need).kind === "machine")
      : [];
    const usable = survey.pools.filter(({ usable }) => usable).map(({ path }) => path);
    return {
      ...host,
      resources: {
        memory: { ...memory, availablevms: survey.memory },
        hp: { ...hp, availablevms: survey.hp },
        cpu,
        ...survey.memorybudget && { memorybudget: survey.memorybudget },
      },
      networks: survey.nets.map(networkName),
      // A host may not tell its platform. A migration still checks it there.
      meets: [...survey.needs ?? [], ...survey.platform ?? this.#platform, ...judgedByOffer],
      lacksStorage: [
        ...this.#pools.filter((path) => !usable.includes(path)).map(poolName),
        ...[...this.#disks].filter((path) => !survey.disks.includes(path)).map(diskName),
      ],
    };
  }

  vm(
    { uuid, name, host, custom }: Pick<VmInfo, "uuid" | "name" | "host" | "custom">,
    needs: VmNeeds,
  ): PlacementVm {
    const { memory: memoryMiB, hp: hugepages, vcpus, mhz, bound } = needs;
    const pools = new Set(
      needs.disks.flatMap((disk) => this.#pools.find((pool) => isBelow(disk, pool)) ?? []),
    );
    const storage = [
      ...[...pools].map(poolName),
      ...needs.disks.filter((path) => this.#disks.has(path)).map(diskName),
    ];
    const networks = [...new Set(needs.nets.map(networkName)).intersection(this.#nets)];
    return {
      uuid,
      name,
      host,
      rules: rulesOf(custom),
      memoryMiB,
      hugepages,
      vcpus,
      mhz,
      bound,
      networks,
      storage,
      needs: [...needs.needs ?? [], ...needs.platform ?? []].filter((need) => this.#needs.has(need)),
    };
  }
}

function machineOnly({ platform = [] }: VmNeeds): HardwareNeeds {
  const valueOf = (wanted: string): string =>
    platform.map(parseNeed).find(({ kind }) => kind === wanted)?.value ?? "";
  return { arch: "", emulator: valueOf("emulator"), machine: valueOf("machine"), parts: [] };
}

/** A VM whose definition cannot be read still counts in plans, and no other host could start it. */
function unknownNeeds({ uuid, memory = 0, vcpus }: VmInfo): VmNeeds {
  const bound = "the VM's definition cannot be read";
  return { uuid, memory, hp: false, vcpus, mhz: 0, nets: [], disks: [], bound };
}

/** For a VM whose host was not asked. Only that host knows of libvirt's autostart. */
function seemsDormant({ lastrunstate, custom }: VmEntry): boolean {
  return OFF.includes(lastrunstate) && !startRuleOf(custom).autostart;
}

function keyOf({ host, uuid }: VmInfo): string {
  return `${host} ${uuid}`;
}

function poolName(path: string): string {
  return `pool ${path}`;
}

function diskName(path: string): string {
  return `disk "${path}"`;
}
