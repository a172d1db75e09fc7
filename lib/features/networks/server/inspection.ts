// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { Subnet } from "../../../model/definition/subnet.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { isUuid } from "../../../model/uuid.ts";
import { byName } from "../../../std/by_name.ts";
import { isInAny, subnetsOf } from "../model/addresses.ts";
import { isWildcard, listenersOverlap } from "../model/forwards.ts";
import { allRules, portRange } from "../model/rules.ts";
import type { Firewall, Forward, NetworkStep } from "../schema/networks.ts";
import {
  type BlockedConnections,
  CONNECTIONS_SHOWN,
  type GroupStatus,
  HostConnectionsSchema,
  NicStateSchema,
  type Path,
} from "../schema/reports.ts";
import type { Addresses } from "./addresses.ts";
import { type Connection, type End, explain, type Service } from "./explain.ts";
import { ServicesSchema } from "./forwards.ts";
import type { HostNetworksOptions } from "./options.ts";
import { originsOf, type TaggedGroup } from "./membership.ts";
import { countedRule, portOf } from "./nic_states.ts";
import { type Enforced, EnforcedSchema, indexesOf } from "./plan.ts";
import { type Rollout, summary } from "./rollout.ts";
import { Precedence } from "../model/shadowing.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";
import { coded } from "../../../model/message_codes.ts";
import { tagsIn } from "../../../model/vm.ts";

const NicsSchema = z.object({ nics: z.array(NicStateSchema), counters: EnforcedSchema.shape.counters });
const VmSchema = z.object({ nics: z.array(NicStateSchema), enforced: EnforcedSchema.optional() });

/** How many combinations of groups one change compares, so that it does not block the daemon. */
const COMBINATIONS_MAX = 50;

type FamilyEnd = End & { readonly family: 4 | 6 };

/** Asks the hosts what they enforce. */
export class Inspection {
  constructor(
    private readonly o: HostNetworksOptions,
    private readonly addresses: Addresses,
    private readonly rollout: Rollout,
  ) {}

  /** The NICs of a network or group, and the sums of the counters. */
  async nics(
    wanted: Pick<NetworkStep, "network" | "group" | "tags">,
    hosts?: readonly string[],
  ): Promise<Omit<GroupStatus, "rules"> & Pick<Enforced, "counters">> {
    const { answers, failures } = await this.rollout.ask({ step: "nics", ...wanted }, NicsSchema, hosts);
    const counters: Record<string, number> = {};
    for (const answer of answers.values()) {
      for (const [name, packets] of Object.entries(answer.counters)) {
        counters[name] = (counters[name] ?? 0) + packets;
      }
    }
    return {
      nics: [...answers.values()].flatMap(({ nics }) => nics).sort(byName),
      missing: Array.from(failures.keys(), (host) => this.rollout.nameOf(host)).sort(),
      counters,
    };
  }

  async group(group: Firewall): Promise<GroupStatus> {
    const { counters, ...found } = await this.nics({ group: group.name });
    return { ...found, rules: allRules(group).map((rule) => countedRule(group.name, rule, counters)) };
  }

  /** The open connections that the rules and forwards no longer allow. The step `disconnect` ends them. */
  async connections(step: "blocked" | "disconnect"): Promise<BlockedConnections> {
    const { answers, failures } = await this.rollout.ask({ step }, HostConnectionsSchema);
    const items = answers.entries().flatMap(([uuid, answer]) =>
      answer.items.map((item) => (
        { ...item, vm_name: this.o.inventory.vm(item.vm)?.name ?? "", host: this.rollout.nameOf(uuid) }
      ))
    );
    return {
      items: items.take(CONNECTIONS_SHOWN).toArray().sort((a, b) => a.vm_name.localeCompare(b.vm_name)),
      total: answers.values().reduce((sum, { total }) => sum + total, 0),
      unattributed: answers.values().reduce((sum, { unattributed }) => sum + unattributed, 0),
      missing: Array.from(failures, ([host, reason]) => (
        { name: this.rollout.nameOf(host), reason }
      )).sort(byName),
    };
  }

  /** Names the rules that can never match: within a group, or beside the other groups of one of its NICs. */
  shadowed(group: Firewall): string | undefined {
    const { firewalls, networks, inventory } = this.o;
    const groups = new Map(firewalls.cached).set(group.name, group);
    if (groups.values().every(({ deny }) => !deny?.length)) return undefined;
    const tagged = [...groups.values()].filter(({ tags }) => tags.length > 0);
    const combinations = new Map([[group.name, ""]]);
    const note = (origins: ReadonlyMap<string, string>, where: string): void => {
      if (origins.has(group.name)) combinations.getOrInsert([...origins.keys()].sort().join(), where);
    };
    for (const tag of group.tags) note(originsOf([], undefined, [tag], tagged), ` on VMs with ${tag}`);
    for (const network of networks.cached.values()) {
      for (const claim of this.addresses.of(network)) {
        const vm = inventory.vm(claim.vm);
        if (vm) {
          note(
            originsOf(claim.groups ?? [], network, tagsIn(vm.custom), tagged),
            ` on ${quoteIfNeeded(vm.name)}`,
          );
        }
      }
    }
    const warnings = new Map<string, string>();
    for (const [names, where] of combinations.entries().take(COMBINATIONS_MAX)) {
      const together = new Precedence(names.split(",").flatMap((name) => groups.get(name) ?? []));
      for (const warning of together.warnings(group.name)) warnings.getOrInsert(warning, warning + where);
    }
    const text = summary([...warnings.values()]);
    return text && `${text} (the order of rules does not matter, and what no rule allows is dropped anyway)`;
  }

  /** Names the tags that no VM has, since a mistyped one silently leaves its VMs open. */
  unmatched(tags: readonly string[]): string | undefined {
    if (tags.length === 0) return undefined;
    const used = new Set([...this.o.inventory.vms()].flatMap(({ custom }) => tagsIn(custom)));
    return summary(
      [...new Set(tags).difference(used)].map((tag) => `no VM has the tag ${quoteIfNeeded(tag)} yet`),
    );
  }

  /** Names the NICs that a group cannot filter, although their VMs have its tags. */
  async unfiltered({ name, tags }: TaggedGroup): Promise<string | undefined> {
    const tagged = [...this.o.inventory.vms()].filter(({ custom }) =>
      tagsIn(custom).some((tag) => tags.includes(tag))
    );
    const { nics } = await this.nics({ group: name, tags }, [...new Set(tagged.map(({ host }) => host))]);
    return summary(nics.flatMap(({ problem }) => problem || []));
  }

  /** The paths between two VMs (by UUID) or addresses: one for each IP version and NIC that could be used. */
  async explain(source: string, destination: string, service: Service): Promise<readonly Path[]> {
    await Promise.all([this.o.networks.all(), this.o.forwards.all(), this.addresses.read()]);
    const [sources, destinations] = await Promise.all([this.#ends(source), this.#ends(destination)]);
    const pairs = sources.flatMap((from) =>
      destinations.filter(({ family }) => family === from.family).map((to) => ({ from, to }))
    );
    if (pairs.length === 0) {
      throw new VirtxError("invalid", msg`The source and the destination have no IP version in common`);
    }
    const direct = pairs.filter(({ from, to }) => from.network && from.network.name === to.network?.name);
    return await Promise.all((direct.length > 0 ? direct : pairs).map(async (pair) => {
      const connection = { ...pair, ...service, family: pair.from.family };
      return explain({ ...connection, ...await this.#forwardOf(connection) });
    }));
  }

  async #ends(text: string): Promise<readonly FamilyEnd[]> {
    if (isUuid(text)) return await this.#endsOfVm(text);
    const parsed = new Subnet(text);
    const address = parsed.at(0);
    const network = this.o.networks.cached.values().find((one) =>
      subnetsOf(one).some((own) => own.overlaps(parsed))
    );
    const indexes = network && subnetsOf(network).map((subnet) => subnet.indexOf(address));
    const claim = network && this.addresses.of(network).find(({ index }) => indexes?.includes(index));
    const ofVm = claim && this.o.inventory.vm(claim.vm) ? await this.#endsOfVm(claim.vm, claim.index) : [];
    return [ofVm.find((end) => end.address === address) ?? { address, network, family: parsed.family }];
  }

  /** @param preferred the offset of an address to use instead of its NIC's first */
  async #endsOfVm(uuid: string, preferred?: number): Promise<readonly FamilyEnd[]> {
    const vm = this.o.inventory.vm(uuid);
    if (!vm) throw new VirtxError("not_found", coded("no_such_vm", msg`There is no VM ${uuid}`));
    const { answers, failures } = await this.rollout.ask({ step: "enforced", vm: uuid }, VmSchema, [vm.host]);
    const { nics, enforced } = answers.get(vm.host) ?? {};
    if (!nics) {
      const host = this.rollout.nameOf(vm.host);
      throw new VirtxError(
        "unavailable",
        msg`Cannot read the rules of ${quoteIfNeeded(vm.name)} from ${host}: ${failures.get(vm.host)}`,
      );
    }
    if (nics.length === 0) throw new VirtxError("conflict", msg`${quoteIfNeeded(vm.name)} has no NIC`);
    return nics.flatMap((nic): FamilyEnd[] => {
      const network = enforced?.plan.networks.find(({ name }) => name === nic.network) ??
        this.o.networks.cached.get(nic.network);
      const port = enforced && portOf(enforced.plan, nic);
      const index = port && (indexesOf(port).find((one) => one === preferred) ?? port.index);
      return network && index
        ? subnetsOf(network).map((subnet) => ({
          nic,
          network,
          enforced,
          family: subnet.family,
          address: subnet.at(index),
        }))
        : ([4, 6] as const).map((family) => ({ nic, network, enforced, family }));
    });
  }

  async #forwardOf(
    { from, to: { address, network }, protocol, port, family }: Connection,
  ): Promise<Pick<Connection, "forward" | "doubt">> {
    if (!address || network?.driver === "overlay" || protocol !== "tcp" && protocol !== "udp") return {};
    const forward = this.o.forwards.cached.values().find((one) =>
      listenersOverlap(one, { protocol, ports: `${port}`, listen: address })
    );
    if (!forward) return {};
    const { name } = forward;
    const { answers, failures } = await this.rollout.ask({ step: "listeners" }, ServicesSchema);
    const [ingress, services] = answers.entries().find(([, { addresses }]) => isInAny(address, addresses)) ??
      [];
    if (!ingress && isWildcard(forward.listen)) {
      const silent = summary(
        Array.from(failures.keys(), (host) => `${this.rollout.nameOf(host)} does not answer`),
      );
      return {
        doubt: silent && `port forward ${name} applies only if ${address} is a host's, and ${silent}`,
      };
    }
    const to = await this.#targetOf(forward, family);
    if (!to) {
      return { doubt: `port forward ${name} leads to no VM by IPv${family}, so the host itself answers` };
    }
    // For the guest of an overlay, its own host stands in.
    const inForce = from.nic && from.network?.driver === "overlay"
      ? from.enforced?.plan.forwards?.map((one) => one.name)
      : services?.forwards;
    if (inForce && !inForce.includes(name)) {
      return { doubt: `${this.rollout.nameOf(ingress ?? "")} has not confirmed port forward ${name}` };
    }
    const offset = forward.target_port && forward.target_port - portRange(forward.ports)[0];
    return { forward: { name, to, port: port + offset } };
  }

  async #targetOf(forward: Forward, family: 4 | 6): Promise<FamilyEnd | undefined> {
    if (!this.o.inventory.vm(forward.vm)) return undefined;
    return (await this.#endsOfVm(forward.vm)).find(({ nic, enforced, ...end }) => {
      const inForce = enforced?.plan.forwards?.find(({ name }) => name === forward.name);
      return end.family === family && nic?.network === forward.network &&
        (!enforced || inForce && portOf(enforced.plan, nic)?.index === inForce.index);
    });
  }
}
