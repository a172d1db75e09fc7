// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { isSameData } from "../../../std/json.ts";
import { legacyRules } from "../model/legacy_rules.ts";
import { ruleKey } from "../model/rules.ts";
import { type Firewall, RULES_MAX } from "../schema/networks.ts";
import { type StoredGroup, UPGRADE_MARKER } from "./objects.ts";

type Stored = ClusterObjects<StoredGroup | undefined>;

/**
 * The firewall groups. They are stored so that a host of 0.3, after a downgrade or a late return, still reads
 * each one, and allows no more than it does. It would leave a VM open whose group it cannot read.
 */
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
    await this.stored.change(name, (now) => {
      const next = edit(now && decode(now));
      return next && encode(next);
    }, how);
  }

  /**
   * No stored form makes 0.3 obey a network's group, or a deny rule against another group. But it neither
   * starts nor receives a VM on a managed network while there is a group that it cannot read.
   * @returns whether that has changed
   */
  async keepOutOlderHosts(isNeeded: boolean): Promise<boolean> {
    const marker = isNeeded ? { name: UPGRADE_MARKER, rules: [], tags: [] } : undefined;
    return Boolean(await this.stored.change(UPGRADE_MARKER, () => marker)) !== isNeeded;
  }
}

function encode(group: Firewall): StoredGroup {
  const rules = legacyRules([group]);
  return isSameData(rules, group.rules)
    ? group
    : { ...group, rules: rules.slice(-RULES_MAX), all_rules: group.rules };
}

/** What a host of 0.3 has added to `rules`, or removed from them, counts. */
function decode({ all_rules, ...group }: StoredGroup): Firewall {
  if (!all_rules) return group;
  const written = new Set(encode({ ...group, rules: all_rules }).rules.map(ruleKey));
  const removed = written.difference(new Set(group.rules.map(ruleKey)));
  const added = group.rules.filter((rule) => !written.has(ruleKey(rule)));
  return { ...group, rules: [...all_rules.filter((rule) => !removed.has(ruleKey(rule))), ...added] };
}

function decodeAll(all: ReadonlyMap<string, StoredGroup>): ReadonlyMap<string, Firewall> {
  return new Map(
    all.values().filter(({ name }) => name !== UPGRADE_MARKER).map((one) => [one.name, decode(one)]),
  );
}
