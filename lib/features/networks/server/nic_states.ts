// SPDX-License-Identifier: GPL-2.0-or-later
/** Describes this host's NICs by what its agent enforces, not by what was asked for. */
import { NetType } from "../../../model/enums.ts";
import { networkOf } from "../../../model/network.ts";
import type { Net } from "../../../model/vm.ts";
import { allRules, type Rule, ruleKey, ruleText } from "../model/rules.ts";
import { DIRECTIONS } from "../schema/rule_terms.ts";
import type { Firewall, Network } from "../schema/networks.ts";
import type { CountedRule, NicState, VmFirewall } from "../schema/reports.ts";
import { originsOf, type TaggedGroup } from "./membership.ts";
import type { Enforced, Plan, Port } from "./plan.ts";
import { counterOf, dropCounterOf, policyOf } from "./policy.ts";
import { mention, type MessageLike, msg, safe, withFields } from "../../../model/message.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

export interface LocalVm {
  readonly uuid: string;
  readonly name: string;
  readonly tags: readonly string[];
  /** Where its NICs are unfiltered on purpose. */
  readonly acceptedBridges: readonly string[];
  readonly defined: readonly Net[];
  /** Undefined if it has no guest. */
  readonly running: readonly Net[] | undefined;
  /** The MAC addresses of its NICs whose taps no rule names. */
  readonly strays: readonly string[];
}

export interface HostState {
  readonly networks: ReadonlyMap<string, Network>;
  readonly groups: readonly TaggedGroup[];
  /** What the agent has in force, or why that is unknown. */
  readonly plan: Plan | string;
}

export function nicStates(vm: LocalVm, { networks, groups, plan }: HostState): readonly NicState[] {
  const nets = vm.running ?? vm.defined;
  return nets.map((net) => {
    const { mac, firewall = [] } = net;
    const network = networkOf(net) ?? "";
    const wanted = originsOf(firewall, networks.get(network), vm.tags, groups);
    const described = (
      state: NicState["state"],
      problem: MessageLike,
      origins: Iterable<[string, string]> = wanted,
    ): NicState => ({
      vm: vm.uuid,
      name: vm.name,
      mac,
      network,
      bridge: net.name,
      running: vm.running !== undefined,
      state,
      groups: Array.from(origins, ([name, origin]) => ({ name, origin })),
      ...withFields(
        "problem",
        problem && msg`NIC ${mac} of ${mention.vm(quoteIfNeeded(vm.name), vm.uuid)} ${problem}`,
      ),
    });
    const next = vm.defined.find((one) => one.mac === mac);
    const restart = msg`stop and start the VM to apply its pending change`;
    if (!network) {
      const selecting = vm.acceptedBridges.includes(net.name) ? [] : wanted.keys();
      const unapplied = [...new Set([...selecting, ...next?.firewall ?? []])];
      if (unapplied.length === 0) return described("open", "", []);
      const move = net.nettype === NetType.bridge && !net.vlan && !net.trunk?.length
        ? msg`run [virtx network adopt ${mention.vm(vm.name, vm.uuid)}]`
        : msg`move it to a managed network`;
      const why = msg`is on ${safe(net.name)}, where firewall group ${unapplied.join(", ")} cannot filter it`;
      const remedy = !next || networkOf(next) ? restart : move;
      return net.link === "down"
        ? described("closed", msg`is disconnected, and ${why}; ${remedy}`)
        : described("open", msg`${why}; ${remedy}`);
    }
    if (typeof plan === "string") return described("unknown", msg`has unknown rules: ${plan}`);
    if (vm.strays.includes(mac)) {
      return described(
        "unknown",
        msg`was attached by another tool, so no rule matches it; add it with [virtx vm update]`,
      );
    }
    const port = portOf(plan, { network, mac });
    if (!port) return described("closed", "");
    const inForce = port.groups.map((name): [string, string] => [name, port.origins?.[name] ?? "NIC"]);
    const unknown = port.groups.find((name) => !plan.groups.some((group) => group.name === name));
    if (unknown) return described("closed", msg`is closed until firewall group ${unknown} exists`, inForce);
    if (inForce.length > 0) return described("filtered", "", inForce);
    if (next && next.name !== net.name && next.firewall?.length) {
      return described("open", msg`has no firewall group yet; ${restart}`, []);
    }
    // `--net lan,firewall=web` adds a NIC, where the existing one was probably meant.
    const sibling = firewall.length === 0 &&
      nets.find((one) => one.name === net.name && one.firewall?.length);
    const remedy = sibling &&
      msg`run
        [virtx vm update ${mention.vm(vm.name, vm.uuid)} --net mac=${safe(mac)},firewall=${
          safe(sibling.firewall?.join("+") ?? "")
        }]`;
    return described(
      "open",
      remedy
        ? msg`is open, although its other NIC on ${mention.network(network)} is filtered; ${remedy}`
        : "",
      [],
    );
  });
}

export function portOf({ ports }: Plan, { network, mac }: Pick<Port, "network" | "mac">): Port | undefined {
  return ports.find((port) => port.network === network && port.mac === mac);
}

export function countedRule(group: string, rule: Rule, counters: Enforced["counters"]): CountedRule {
  const { direction, description = "" } = rule;
  return {
    group,
    direction,
    rule: ruleText(rule),
    description,
    packets: counters[counterOf(group, rule)] ?? 0,
  };
}

/** @param groups for the descriptions, which the agent does not get */
export function vmFirewall(
  nics: readonly NicState[],
  enforced: Enforced | undefined,
  groups: ReadonlyMap<string, Firewall>,
): VmFirewall {
  const descriptions = new Map(
    enforced?.plan.groups.flatMap(({ name }) =>
      allRules(groups.get(name) ?? { rules: [] }).map((
        rule,
      ) => [`${name} ${ruleKey(rule)}`, rule.description])
    ),
  );
  return {
    log: enforced?.log ?? [],
    nics: nics.map((nic) => {
      const port = enforced && nic.state === "filtered" && portOf(enforced.plan, nic);
      if (!port) return { ...nic, rules: [], defaults: [] };
      const { plan, counters } = enforced;
      const policies = DIRECTIONS.map((direction) => ({ direction, ...policyOf(plan, port, direction) }));
      return {
        ...nic,
        rules: policies.flatMap(({ rules }) => rules).map(({ group, rule }) =>
          countedRule(
            group,
            { ...rule, description: descriptions.get(`${group} ${ruleKey(rule)}`) },
            counters,
          )
        ),
        defaults: policies.map(({ direction, otherwise }) => (
          { direction, action: otherwise, packets: counters[dropCounterOf(port, direction)] ?? 0 }
        )),
      };
    }),
  };
}
