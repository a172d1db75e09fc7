// SPDX-License-Identifier: GPL-2.0-or-later
import { grantedVlans, namesUser } from "../../model/access/network_grant.ts";
import type { User } from "../../model/access/principal.ts";
import type {
  DefaultsPreset,
  FirewallGroup,
  FirewallStatusRule,
  ManagedNetwork,
} from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import { NETWORK_NAME, networkOf } from "../../model/network.ts";
import type { Net } from "../../model/vm.ts";

/** Stands for a peer of a rule that belongs to others. */
const HIDDEN_PEER = "set:hidden";
/** Stands for all rules of a group. An empty list would claim that it has none. */
const HIDDEN_RULE = {
  direction: "in",
  protocol: "any",
  remote: HIDDEN_PEER,
  description: "The rules are hidden until an administrator grants you this group",
} as const;
const HIDDEN_RULE_TEXT = `${HIDDEN_RULE.protocol}@${HIDDEN_PEER}`;

/** What a user with a private scope may see of networks and firewalls. */
export class NetworkView {
  /** @param visible see NetworkPermissions.visibleTo */
  constructor(private readonly user: User, private readonly visible: ReadonlySet<string>) {}

  has(kind: string, name: string): boolean {
    return this.visible.has(`${kind}:${name}`);
  }

  /** A hidden object reads like a missing one. @throws VirtxError not_found */
  require(kind: "network" | "group", name: string): void {
    if (this.has(kind, name)) return;
    throw new VirtxError(
      "not_found",
      `There is no ${kind === "group" ? "firewall group" : kind} ${JSON.stringify(name)}`,
    );
  }

  /** Whether it sees a host's bridge or libvirt network. */
  hasSegment(segment: Pick<Net, "name" | "nettype">): boolean {
    const managed = networkOf(segment);
    return managed
      ? this.has("network", managed)
      : grantedVlans(this.user.scope ?? {}, segment)?.length !== 0;
  }

  /** A preset with another team's tag or network is that team's. */
  hasPreset({ flags: { custom = [], net = [] } }: DefaultsPreset): boolean {
    const own = this.user.scope?.custom;
    const isOthersTag = (tag: string): boolean =>
      !!own && tag.startsWith(`${own.name}=`) && !this.has("tag", tag);
    const networks = net.flatMap((value) => value.split(",")).map((part) =>
      part.replace(/^(managed=|bridge=vtx\.)/, "")
    );
    return !custom.some(isOthersTag) &&
      networks.every((name) => !NETWORK_NAME.test(name) || this.has("network", name));
  }

  /** @param id KIND/NAME, as apply names an object */
  hasStackMember(id: string): boolean {
    const [kind = "", name = ""] = id.split("/");
    return kind === "image" || this.has(kind === "firewall" ? "group" : kind, name);
  }

  network(network: ManagedNetwork): ManagedNetwork {
    return { ...network, users: network.users.filter((pattern) => namesUser(pattern, this.user)) };
  }

  group(group: FirewallGroup): FirewallGroup {
    const tags = group.tags.filter((tag) => this.has("tag", tag));
    if (!this.has("rules", group.name)) return { name: group.name, rules: [HIDDEN_RULE], tags };
    const shown = <Rule extends { readonly remote?: string | undefined }>(rule: Rule): Rule =>
      this.#isHidden(rule.remote) ? { ...rule, remote: HIDDEN_PEER, description: undefined } : rule;
    return {
      ...group,
      rules: group.rules.map(shown),
      deny: group.deny?.map(shown),
      tags,
    };
  }

  /** A group whose rules are hidden has one counter for all of them. */
  counters(all: readonly FirewallStatusRule[]): readonly FirewallStatusRule[] {
    const { shown = [], hidden = [] } = Object.groupBy(
      all,
      ({ group }) => this.#hidesRules(group) ? "hidden" : "shown",
    );
    const totals = Array.from(Map.groupBy(hidden, ({ group }) => group), ([group, rules]) => ({
      group,
      direction: HIDDEN_RULE.direction,
      rule: HIDDEN_RULE_TEXT,
      description: HIDDEN_RULE.description,
      packets: rules.reduce((sum, { packets }) => sum + packets, 0),
    }));
    return [...this.withRules(shown), ...totals];
  }

  /** Counters or log entries, which have their rule as on the command line. */
  withRules<Entry extends { readonly group: string; readonly rule: string }>(
    entries: readonly Entry[],
  ): readonly Entry[] {
    return entries.map((entry) => {
      if (this.#hidesRules(entry.group)) return { ...entry, rule: HIDDEN_RULE_TEXT };
      const [, service, peer] = /^(.*?)@(.*)$/s.exec(entry.rule) ?? [];
      if (!this.#isHidden(peer)) return entry;
      return {
        ...entry,
        rule: `${service}@${HIDDEN_PEER}`,
        ..."description" in entry && { description: "" },
      };
    });
  }

  #hidesRules(group: string): boolean {
    return group !== "" && !this.has("rules", group);
  }

  #isHidden(peer: string = ""): boolean {
    return /^(network|group|tag):/.test(peer) && !this.visible.has(peer);
  }
}
