// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { allRules, type Rule, ruleKey, servicesOverlap } from "../model/rules.ts";
import { type Firewall, RULES_MAX } from "../schema/networks.ts";
import { namedPeer } from "../schema/rule_terms.ts";
import { type StoredGroup, UPGRADE_MARKER } from "./objects.ts";

type Stored = ClusterObjects<StoredGroup | undefined>;

const PLAIN_PROTOCOLS: readonly string[] = ["tcp", "udp", "icmp", "any"];
/** Matches no packet. It stands for outbound rules of which none is plain. */
const NOTHING_OUT: Rule = { direction: "out", protocol: "icmp", remote: "0.0.0.0/32" };

/** The firewall groups, in whichever shape they are stored. */
export class Groups {
  constructor(readonly stored: Stored) {}

  get cached(): ReadonlyMap<string, Firewall> {
    return decodeAll(this.stored.cached);
  }

  async all(ifDamaged?: () => undefined): Promise<ReadonlyMap<string, Firewall>> {
    return decodeAll(await this.stored.all(ifDamaged));
  }

  /** A group, and its stored form for the ETag. */
  async find(name: string): Promise<{ readonly group: Firewall; readonly stored: StoredGroup } | undefined> {
    const stored = name === UPGRADE_MARKER ? undefined : await this.stored.of(name);
    return stored && { group: decode(stored), stored };
  }

  /** See ClusterObjects.change. */
  async change(
    name: string,
    edit: (now: Firewall | undefined) => Firewall | undefined,
    how?: Parameters<Stored["change"]>[2],
  ): Promise<void> {
    await this.stored.change(name, (now) => edit(now && decode(now)), how);
  }
}

/**
 * 0.4 to 0.7 store what a group allows in `all_rules`, and its {@link plainRules} in `rules`. 0.3 edits only
 * `rules`, so what was added there or removed counts.
 */
function decode({ all_rules, ...group }: StoredGroup): Firewall {
  if (!all_rules) return group;
  const written = new Set(plainRules({ ...group, rules: all_rules }).map(ruleKey));
  const removed = written.difference(new Set(group.rules.map(ruleKey)));
  const added = group.rules.filter((rule) => !written.has(ruleKey(rule)));
  return { ...group, rules: [...all_rules.filter((rule) => !removed.has(ruleKey(rule))), ...added] };
}

/** The rules that allow one of four protocols by subnet, and that no deny rule overlaps. */
function plainRules(group: Firewall): readonly Rule[] {
  const rules = allRules(group);
  const denying = rules.filter(({ action }) => action);
  const plain = rules.filter((rule) =>
    !rule.action && PLAIN_PROTOCOLS.includes(rule.protocol) && !namedPeer(rule.remote) &&
    !denying.some((one) => servicesOverlap(one, rule))
  );
  const isOutbound = ({ direction }: Rule): boolean => direction === "out";
  return (rules.some(isOutbound) && !plain.some(isOutbound) ? [...plain, NOTHING_OUT] : plain).slice(
    -RULES_MAX,
  );
}

function decodeAll(all: ReadonlyMap<string, StoredGroup>): ReadonlyMap<string, Firewall> {
  return new Map(
    all.values().filter(({ name }) => name !== UPGRADE_MARKER).map((one) => [one.name, decode(one)]),
  );
}
