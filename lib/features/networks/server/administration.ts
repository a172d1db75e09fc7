// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg, safe } from "../../../model/message.ts";
import { tagsIn } from "../../../model/vm.ts";
import { byName } from "../../../std/by_name.ts";
import { given } from "../../../std/given.ts";
import { isSameData } from "../../../std/json.ts";
import { listed } from "../../../std/listed.ts";
import type { AddressSet, Firewall, Network } from "../schema/networks.ts";
import { type Addresses, macOf } from "./addresses.ts";
import { type Finding, judge } from "./check.ts";
import { addressesOf, FactsSchema, misfit } from "./facts.ts";
import type { HostNetworksOptions } from "./options.ts";
import { networkIdsIn } from "../../../host/nics.ts";
import { onHost } from "./plan.ts";
import { newNetwork, type Site, takenAddress } from "./settings.ts";
import { type Holder, isInAny, subnetsOf } from "../model/addresses.ts";
import { clash, contradiction, idleNatSettings, type NetworkRequest } from "../model/settings.ts";
import { allRules, peersOf, type Rule, ruleKey } from "../model/rules.ts";
import { requireFilterable } from "./escaping_vms.ts";
import { Forwards } from "./forwards.ts";
import { Inspection } from "./inspection.ts";
import { requireUnreferenced, whyUnresolved } from "./references.ts";
import { type AskHosts, type Change, existing, Rollout, summary } from "./rollout.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

const FINDINGS_MAX = 2_000;

/** A VM that needs a network or a firewall group. */
export interface UsingVm {
  readonly vm: string;
  readonly name: string;
  /** Whether a NIC names it. */
  readonly named: boolean;
  /** The group's tags that the VM has. */
  readonly tags: readonly string[];
}

/** Changes networks, groups and address sets. Each returns a warning if it is not in force everywhere. */
export class Administration {
  readonly forwards: Forwards;
  readonly inspection: Inspection;
  readonly #rollout: Rollout;

  constructor(
    private readonly o: HostNetworksOptions,
    private readonly addresses: Addresses,
    private readonly ask: AskHosts,
  ) {
    this.#rollout = new Rollout(o, ask);
    this.forwards = new Forwards(o, addresses, this.#rollout);
    this.inspection = new Inspection(o, addresses, this.#rollout);
  }

  async setNetwork(name: string, request: NetworkRequest, how: Change): Promise<string | undefined> {
    const { networks, inventory } = this.o;
    const all = new Map((await networks.all()).entries().filter(([other]) => other !== how.replaces));
    const old = all.get(name);
    const refuse = (code: "invalid" | "conflict" | "duplicate", why: string | false | undefined): void => {
      if (why) {
        throw new VirtxError(
          code,
          msg`Cannot ${safe(old && !how.mustBeNew ? "change" : "create")} network "${name}": ${why}`,
        );
      }
    };
    const names = Array.from(inventory.hosts(), ({ def }) => def.name);
    for (const host of Object.keys(request.uplinks ?? {})) {
      const isKnown = names.includes(host) || Object.hasOwn(old?.uplinks ?? {}, host);
      refuse("invalid", !isKnown && `there is no host ${JSON.stringify(host)}`);
    }
    if (request.firewall && request.firewall !== old?.firewall && !how.defersReferences) {
      refuse("invalid", await whyUnresolved(this.o, `group:${request.firewall}`));
    }
    const natAddresses = isSameData(request.nat_addresses, old?.nat_addresses)
      ? []
      : request.nat_addresses ?? [];
    if (old?.nat && request.nat === false && !how.defersReferences) {
      const needy = (await this.forwards.list()).filter(({ network }) => network === name).map(({ name }) =>
        name
      );
      refuse("conflict", needy.length > 0 && `its port forwards need NAT: ${listed(needy)}`);
    }
    // A host that has lost its uplink must not prevent unrelated changes.
    const wiring = (network: Network | undefined, host: string): unknown =>
      network && [onHost(network, host)?.uplink, network.mtu, network.range];
    const changed = old && { ...old, ...given(request) };
    const isRewired = !old || names.some((host) => !isSameData(wiring(old, host), wiring(changed, host)));
    const sites = isRewired || natAddresses.length > 0 ? await this.#sites() : [];
    if (old && changed?.mtu !== old.mtu && !how.mustBeNew) {
      await this.#requireUnused(msg`change the MTU of network "${name}"`, `network ${name}`);
    }
    const fresh = old ?? newNetwork(name, request, sites, [...all.values()]);
    const edit = (stored: Network | undefined): Network => {
      const now = name === how.replaces ? undefined : stored;
      refuse("duplicate", how.mustBeNew && now && (old !== undefined || now.id !== fresh.id) && "it exists");
      refuse("conflict", old && !now && "it has just been deleted");
      const next = { ...now ?? fresh, ...given(request) };
      refuse("invalid", contradiction(next, now));
      refuse("conflict", !now && clash(next, all.values()));
      const misfits = sites.flatMap(({ name: host, facts, address }) => {
        const there = !isSameData(wiring(now, host), wiring(next, host)) && onHost(next, host);
        const why = there && (misfit(there, facts, address) ?? takenAddress(there, facts));
        return why ? [`on ${host}, ${why}`] : [];
      });
      refuse("conflict", summary(misfits));
      return next;
    };
    await networks.change(name, edit, how);
    // Of two hosts that create clashing networks at once, at least one sees the other's now.
    const late = !old && !how.isDryRun && clash(fresh, (await networks.all()).values());
    if (late) await networks.change(name, (now) => now?.id === fresh.id ? undefined : now);
    refuse("conflict", late);
    const group = request.firewall !== old?.firewall && this.o.firewalls.cached.get(request.firewall ?? "");
    return [
      await this.#rollout.spread(how, name),
      ...missingNatAddresses(natAddresses, sites),
      group && this.inspection.shadowed(group),
      idleNatSettings({ ...fresh, ...given(request) }, old),
    ].filter(Boolean).join("; ") || undefined;
  }

  async deleteNetwork(name: string, how: Change): Promise<string | undefined> {
    const network = await this.network(name);
    await this.#requireUnused(msg`delete network "${name}"`, `network ${name}`);
    await requireUnreferenced(this.o, `network:${name}`, msg`delete network "${name}"`);
    await this.o.networks.change(name, () => undefined, how);
    if (!how.isDryRun) await this.addresses.forget(network);
    return await this.#rollout.spread(how);
  }

  async setFirewall(
    name: string,
    request: { readonly [Key in "rules" | "deny" | "tags"]?: Firewall[Key] | undefined },
    how: Change,
  ): Promise<string | undefined> {
    const { firewalls } = this.o;
    const old = (await firewalls.find(name))?.group;
    const cannot = msg`Cannot ${safe(old ? "change" : "create")} firewall group "${name}"`;
    const had = new Set(old && allRules(old).map(ruleKey));
    const added = allRules({ rules: request.rules ?? [], deny: request.deny }).filter((rule) =>
      !had.has(ruleKey(rule))
    );
    for (const peer of how.defersReferences ? [] : peersOf([{ rules: added }])) {
      const why = peer !== `group:${name}` && await whyUnresolved(this.o, peer);
      if (why) throw new VirtxError("invalid", msg`${cannot}: ${why}`);
    }
    // After a disaster, no VM on a managed network starts until the unreadable groups are created again.
    if (request.tags && !firewalls.stored.gap && !(old && how.mustBeNew)) {
      await requireFilterable(this.o, { name, tags: request.tags }, old?.tags ?? [], cannot);
    }
    const edit = (now: Firewall | undefined): Firewall => {
      if (now && how.mustBeNew) {
        throw new VirtxError("duplicate", msg`Cannot create firewall group "${name}": it exists`);
      }
      const { deny = [], ...next } = { name, rules: [], tags: [], ...now, ...given(request) };
      return {
        ...next,
        rules: withKeptDescriptions(next.rules, now?.rules ?? []),
        ...deny.length > 0 && { deny: withKeptDescriptions(deny, now?.deny ?? []) },
      };
    };
    await firewalls.change(name, edit, how);
    const warnings = await Promise.all([
      this.#rollout.spread(how),
      this.inspection.shadowed({ name, rules: [], tags: [], ...old, ...given(request) }),
      this.inspection.unfiltered({ name, tags: request.tags ?? old?.tags ?? [] }),
      this.inspection.unmatched(request.tags?.filter((tag) => !old?.tags.includes(tag)) ?? []),
    ]);
    return warnings.filter(Boolean).join("; ") || undefined;
  }

  async deleteFirewall(name: string, how: Change): Promise<string | undefined> {
    const { tags } = await this.firewall(name);
    await this.#requireUnused(msg`delete firewall group "${name}"`, `firewall ${name}`, tags);
    if (!how.defersReferences) {
      await requireUnreferenced(this.o, `group:${name}`, msg`delete firewall group "${name}"`);
    }
    await this.o.firewalls.change(name, () => undefined, how);
    return await this.#rollout.spread(how);
  }

  async setAddresses(
    name: string,
    addresses: readonly string[] | undefined,
    how: Change,
  ): Promise<string | undefined> {
    await this.o.sets.change(name, (now) => {
      if (now && how.mustBeNew) {
        throw new VirtxError("duplicate", msg`Cannot create address set "${name}": it exists`);
      }
      return { ...now, name, addresses: addresses ?? now?.addresses ?? [] };
    }, how);
    return await this.#rollout.spread(how);
  }

  async deleteAddresses(name: string, how: Change): Promise<string | undefined> {
    await this.addressSet(name);
    await requireUnreferenced(this.o, `set:${name}`, msg`delete address set "${name}"`);
    await this.o.sets.change(name, () => undefined, how);
    return await this.#rollout.spread(how);
  }

  async addressSet(name: string): Promise<AddressSet> {
    return existing(await this.o.sets.of(name), "address set", name);
  }

  async network(name: string): Promise<Network> {
    return existing(await this.o.networks.of(name), "network", name);
  }

  async firewall(name: string): Promise<Firewall> {
    return (await this.storedFirewall(name)).group;
  }

  async storedFirewall(name: string): Promise<{ readonly group: Firewall; readonly stored: object }> {
    return existing(await this.o.firewalls.find(name), "firewall group", name);
  }

  async holders(network: Network): Promise<readonly Holder[]> {
    await this.addresses.read();
    const subnets = subnetsOf(network);
    return this.addresses.of(network).toSorted((a, b) => a.index - b.index).flatMap((claim) => {
      const { index, vm, extraOf } = claim;
      const name = this.o.inventory.vm(vm)?.name;
      return name === undefined ? [] : [{
        vm,
        name,
        mac: macOf(claim),
        addresses: subnets.map((subnet) => subnet.at(index)),
        ...extraOf && { extra: true },
      }];
    });
  }

  /** Sends frames between all hosts of a network, and records those that are cut off. */
  async check(name: string): Promise<{ readonly hosts: number; readonly findings: readonly Finding[] }> {
    const network = await this.network(name), probe = crypto.randomUUID(), absent: Finding[] = [];
    const all = [...this.o.inventory.hosts()].filter(({ def }) => onHost(network, def.name));
    let heard: ReadonlyMap<string, Record<string, number>> = new Map(all.map(({ uuid }) => [uuid, {}]));
    for (const step of ["listen", "send", "collect"] as const) {
      const schema = z.record(z.string(), z.number());
      const { answers, failures } = await this.ask({ step, network: name, probe }, schema, [...heard.keys()]);
      for (const [host, message] of failures) {
        absent.push({ from: this.#rollout.nameOf(host), to: "", cause: "host", message });
      }
      heard = answers;
    }
    for (const [host, message] of await this.#rollout.blockades(name, [...heard.keys()])) {
      absent.push({ from: this.#rollout.nameOf(host), to: "", cause: "blocked", message });
    }
    const judged = judge(network, heard, (host) => this.#rollout.nameOf(host));
    const unchecked = network.isolated.filter((host) =>
      !heard.has(host) && all.some(({ uuid }) => uuid === host)
    );
    const isolated = [...unchecked, ...judged.isolated].sort();
    if (!isSameData(isolated, network.isolated)) {
      await this.o.networks.change(name, (now) => now && { ...now, isolated });
      await this.#rollout.spread({});
    }
    return { hosts: all.length, findings: [...absent, ...judged.findings].slice(0, FINDINGS_MAX) };
  }

  /** A host that does not answer checks the network for itself when it returns. */
  async #sites(): Promise<readonly Site[]> {
    const { answers } = await this.ask({ step: "facts" }, FactsSchema);
    return Array.from(answers, ([host, facts]) => (
      { name: this.#rollout.nameOf(host), address: this.o.cluster.member(host)?.peer.address ?? "", facts }
    ));
  }

  /**
   * Reads the registry, so that the VMs of hosts that are down count too, and asks for the running NICs.
   * @param id see {@link networkIdsIn}
   * @param groupTags those of a firewall group
   */
  async users(id: string, groupTags?: readonly string[]): Promise<readonly UsingVm[]> {
    const { monitor, search, inventory } = this.o;
    const users = new Map<string, UsingVm>();
    const tagsOf = (vm: string): readonly string[] =>
      tagsIn(inventory.vm(vm)?.custom ?? [])
        .filter((tag) => groupTags?.includes(tag));
    const note = (vm: string, xml: string | undefined): void => {
      const ids = networkIdsIn(xml);
      const named = ids.includes(id);
      const tags = ids.length > 0 ? tagsOf(vm) : [];
      if (named || tags.length > 0) users.set(vm, { vm, name: inventory.vm(vm)?.name ?? vm, named, tags });
    };
    for (const { uuid, xml } of monitor.domains()) note(uuid, xml);
    for await (const { vm, xml } of search(id, groupTags && ((vm) => tagsOf(vm).length > 0))) note(vm, xml);
    const [kind, name] = id.split(" ");
    const { nics } = await this.inspection.nics(kind === "network" ? { network: name } : { group: name });
    for (const nic of nics.filter(({ vm, network, running }) => running && network && !users.has(vm))) {
      const named = kind === "network" ||
        nic.groups.some((one) => one.name === name && one.origin.startsWith("NIC"));
      const tags = tagsOf(nic.vm);
      if (named || tags.length > 0) users.set(nic.vm, { vm: nic.vm, name: nic.name, named, tags });
    }
    return [...users.values()].sort(byName);
  }

  async #requireUnused(what: MessageLike, id: string, groupTags?: readonly string[]): Promise<void> {
    const names = (await this.users(id, groupTags)).map(({ name }) => name);
    if (names.length > 0) {
      throw new VirtxError(
        "conflict",
        msg`Cannot ${what}: it is used by ${listed(names.map(quoteIfNeeded))}`,
      );
    }
  }
}

/** A rule that is sent without a description keeps its own, until it is set to "". */
function withKeptDescriptions<T extends Rule>(
  rules: readonly T[],
  before: readonly Rule[],
): readonly Omit<T, "description">[] {
  const kept = new Map(before.map((rule) => [ruleKey(rule), rule.description]));
  return rules.map((rule) => {
    const { description = kept.get(ruleKey(rule)), ...rest } = rule;
    return description ? { ...rest, description } : rest;
  });
}

function missingNatAddresses(wanted: readonly string[], sites: readonly Site[]): readonly string[] {
  return [...Map.groupBy(wanted, (text) => text.includes(":") ? "IPv6" : "IPv4")].flatMap(
    ([version, ranges]) => {
      const names = sites.filter(({ facts }) => !addressesOf(facts).some((own) => isInAny(own, ranges)))
        .map(({ name }) => name).sort();
      return names.length > 0
        ? `no ${version} NAT address is on ${listed(names)} at the moment, so guests there use the host's own`
        : [];
    },
  );
}
