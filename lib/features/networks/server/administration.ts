// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { byName } from "../../../std/by_name.ts";
import { given } from "../../../std/given.ts";
import { isSameData } from "../../../std/json.ts";
import { listed } from "../../../std/listed.ts";
import type { Firewall, Network, NetworkStep, Rule } from "../schema/networks.ts";
import type { Addresses } from "./addresses.ts";
import { type Finding, judge } from "./check.ts";
import { FactsSchema, misfit } from "./facts.ts";
import type { HostNetworksOptions } from "./host_networks.ts";
import { networkIdsIn } from "../../../host/nics.ts";
import { onHost } from "./plan.ts";
import { newNetwork, type Site, takenAddress } from "./settings.ts";
import { type Holder, subnetsOf } from "../model/addresses.ts";
import { clash, contradiction, type NetworkRequest } from "../model/settings.ts";

const FINDINGS_MAX = 2_000;

/** Has hosts take a step, by default all. Both results are by host UUID. */
export type AskHosts = <T>(step: NetworkStep, schema: z.ZodType<T>, hosts?: readonly string[]) => Promise<
  { readonly answers: ReadonlyMap<string, T>; readonly failures: ReadonlyMap<string, string> }
>;

export interface Change extends Mode {
  readonly precondition?: ((tag: string) => boolean) | undefined;
  /** Refuses to replace an object. */
  readonly mustBeNew?: boolean;
}

/** A VM that needs a network or a firewall group. */
export interface UsingVm {
  readonly vm: string;
  readonly name: string;
  /** Whether a NIC names it. */
  readonly named: boolean;
  /** The group's tags that the VM has. */
  readonly tags: readonly string[];
}

/** Changes networks and firewall groups. Each change returns a warning if it is not in force on all hosts. */
export class Administration {
  constructor(
    private readonly o: HostNetworksOptions,
    private readonly addresses: Addresses,
    private readonly ask: AskHosts,
  ) {}

  async setNetwork(name: string, request: NetworkRequest, how: Change): Promise<string | undefined> {
    const { networks, inventory } = this.o, all = await networks.all(), old = all.get(name);
    const refuse = (code: "invalid" | "conflict" | "duplicate", why: string | false | undefined): void => {
      if (why) {
        throw new VirtxError(
          code,
          `Cannot ${old && !how.mustBeNew ? "change" : "create"} network "${name}": ${why}`,
        );
      }
    };
    const names = Array.from(inventory.hosts(), ({ def }) => def.name);
    for (const host of Object.keys(request.uplinks ?? {})) {
      const isKnown = names.includes(host) || Object.hasOwn(old?.uplinks ?? {}, host);
      refuse("invalid", !isKnown && `there is no host ${JSON.stringify(host)}`);
    }
    // A host that has lost its uplink must not prevent unrelated changes.
    const wiring = (network: Network | undefined, host: string): unknown =>
      network && [onHost(network, host)?.uplink, network.mtu, network.range];
    const changed = old && { ...old, ...given(request) };
    const isRewired = !old || names.some((host) => !isSameData(wiring(old, host), wiring(changed, host)));
    const sites = isRewired ? await this.#sites() : [];
    if (old && changed?.mtu !== old.mtu && !how.mustBeNew) {
      await this.#requireUnused(`change the MTU of network "${name}"`, `network ${name}`);
    }
    const fresh = old ?? newNetwork(name, request, sites, [...all.values()]);
    await networks.change(name, (now) => {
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
    }, how);
    // Of two hosts that create clashing networks at once, at least one sees the other's now.
    const late = !old && !how.isDryRun && clash(fresh, (await networks.all()).values());
    if (late) await networks.change(name, (now) => now?.id === fresh.id ? undefined : now);
    refuse("conflict", late);
    return await this.#spread(how, name);
  }

  async deleteNetwork(name: string, how: Change): Promise<string | undefined> {
    const network = await this.network(name);
    await this.#requireUnused(`delete network "${name}"`, `network ${name}`);
    await this.o.networks.change(name, () => undefined, how);
    if (!how.isDryRun) await this.addresses.forget(network);
    return await this.#spread(how);
  }

  async setFirewall(
    name: string,
    request: { readonly [Key in "rules" | "tags"]?: Firewall[Key] | undefined },
    how: Change,
  ): Promise<string | undefined> {
    await this.o.firewalls.change(name, (now) => {
      if (now && how.mustBeNew) {
        throw new VirtxError("duplicate", `Cannot create firewall group "${name}": it exists`);
      }
      const next = { name, rules: [], tags: [], ...now, ...given(request) };
      return { ...next, rules: withKeptDescriptions(next.rules, now?.rules ?? []) };
    }, how);
    return await this.#spread(how);
  }

  async deleteFirewall(name: string, how: Change): Promise<string | undefined> {
    const { tags } = await this.firewall(name);
    await this.#requireUnused(`delete firewall group "${name}"`, `firewall ${name}`, tags);
    await this.o.firewalls.change(name, () => undefined, how);
    return await this.#spread(how);
  }

  async network(name: string): Promise<Network> {
    return existing(await this.o.networks.of(name), "network", name);
  }

  async firewall(name: string): Promise<Firewall> {
    return existing(await this.o.firewalls.of(name), "firewall group", name);
  }

  async holders(network: Network): Promise<readonly Holder[]> {
    await this.addresses.read();
    const subnets = subnetsOf(network);
    return this.addresses.of(network).toSorted((a, b) => a.index - b.index).flatMap(({ index, mac, vm }) => {
      const name = this.o.inventory.vm(vm)?.name;
      return name === undefined
        ? []
        : [{ vm, name, mac, addresses: subnets.map((subnet) => subnet.at(index)) }];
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
        absent.push({ from: this.#nameOf(host), to: "", cause: "host", message });
      }
      heard = answers;
    }
    const judged = judge(network, heard, (host) => this.#nameOf(host));
    const unchecked = network.isolated.filter((host) =>
      !heard.has(host) && all.some(({ uuid }) => uuid === host)
    );
    const isolated = [...unchecked, ...judged.isolated].sort();
    if (!isSameData(isolated, network.isolated)) {
      await this.o.networks.change(name, (now) => now && { ...now, isolated });
      await this.#spread({});
    }
    return { hosts: all.length, findings: [...absent, ...judged.findings].slice(0, FINDINGS_MAX) };
  }

  /** A host that does not answer checks the network for itself when it returns. */
  async #sites(): Promise<readonly Site[]> {
    const { answers } = await this.ask({ step: "facts" }, FactsSchema);
    return Array.from(answers, ([host, facts]) => (
      { name: this.#nameOf(host), address: this.o.cluster.member(host)?.peer.address ?? "", facts }
    ));
  }

  async #spread({ isDryRun }: Mode, network?: string): Promise<string | undefined> {
    if (isDryRun) return undefined;
    const { answers, failures } = await this.ask(
      { step: "sync", network },
      z.object({ problem: z.string() }),
    );
    const problems = [
      ...failures,
      ...answers.entries().map(([host, { problem }]) => [host, problem] as const),
    ];
    return summary(
      problems.flatMap(([host, why]) => why ? `not in force on ${this.#nameOf(host)}: ${why}` : []),
    );
  }

  /**
   * Reads the registry, so that the VMs of hosts that are down count too.
   * @param id see {@link networkIdsIn}
   * @param groupTags those of a firewall group
   */
  async users(id: string, groupTags?: readonly string[]): Promise<readonly UsingVm[]> {
    const { monitor, search, inventory } = this.o;
    const users = new Map<string, UsingVm>();
    const tagsOf = (vm: string): readonly string[] =>
      (inventory.vm(vm)?.custom ?? []).map(({ name, value }) => `${name}=${value}`)
        .filter((tag) => groupTags?.includes(tag));
    const note = (vm: string, xml: string | undefined): void => {
      const ids = networkIdsIn(xml);
      const named = ids.includes(id);
      const tags = ids.length > 0 ? tagsOf(vm) : [];
      if (named || tags.length > 0) users.set(vm, { vm, name: inventory.vm(vm)?.name ?? vm, named, tags });
    };
    for (const { uuid, xml } of monitor.domains()) note(uuid, xml);
    for await (const { vm, xml } of search(id, groupTags && ((vm) => tagsOf(vm).length > 0))) note(vm, xml);
    return [...users.values()].sort(byName);
  }

  async #requireUnused(what: string, id: string, groupTags?: readonly string[]): Promise<void> {
    const names = (await this.users(id, groupTags)).map(({ name }) => name);
    if (names.length > 0) throw new VirtxError("conflict", `Cannot ${what}: it is used by ${listed(names)}`);
  }

  #nameOf(host: string): string {
    return this.o.inventory.host(host)?.def.name ?? host;
  }
}

/** Older clients and the flags know no descriptions, so a rule keeps its own until it is set to "". */
function withKeptDescriptions(rules: Firewall["rules"], before: Firewall["rules"]): Firewall["rules"] {
  const keyOf = ({ direction, protocol, ports, remote }: Rule): string =>
    JSON.stringify([direction, protocol, ports, remote]);
  const kept = new Map(before.map((rule) => [keyOf(rule), rule.description]));
  return rules.map(({ description: wanted, ...rule }) => {
    const description = wanted ?? kept.get(keyOf(rule));
    return description ? { ...rule, description } : rule;
  });
}

function existing<T>(found: T | undefined, kind: string, name: string): T {
  if (found === undefined) throw new VirtxError("not_found", `There is no ${kind} ${JSON.stringify(name)}`);
  return found;
}

function summary(lines: readonly string[]): string | undefined {
  const more = lines.length > 3 ? [`and ${lines.length - 3} more`] : [];
  return [...lines.toSorted().slice(0, 3), ...more].join("; ") || undefined;
}
