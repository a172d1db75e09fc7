// SPDX-License-Identifier: GPL-2.0-or-later
/** Which rules a NIC has. The agent compiles this to nftables, and `firewall explain` evaluates it. */
import { createHash } from "node:crypto";
import { tapOf } from "../../../domain_xml/managed_nics.ts";
import { actionOf, allRules, type Rule, ruleKey } from "../model/rules.ts";
import { ACTIONS, type Direction, namedPeer } from "../schema/rule_terms.ts";
import type { Plan, Port } from "./plan.ts";

export interface Policy {
  /** The first that matches decides. */
  readonly rules: readonly { readonly group: string; readonly rule: Rule }[];
  readonly otherwise: "allow" | "drop";
}

export function policyOf(
  plan: Pick<Plan, "groups">,
  port: Pick<Port, "groups">,
  direction: Direction,
): Policy {
  const groups = plan.groups.filter(({ name }) => port.groups.includes(name));
  // A group that this host does not know might deny anything.
  if (groups.length < port.groups.length) return { rules: [], otherwise: "drop" };
  const own = groups.flatMap((group) =>
    allRules(group).filter((rule) => rule.direction === direction).map((rule) => ({
      group: group.name,
      rule,
    }))
  );
  const isLimited = direction === "in" ? groups.length > 0 : own.some(({ rule }) => !rule.action);
  return {
    rules: ACTIONS.flatMap((action) => own.filter(({ rule }) => actionOf(rule) === action)),
    otherwise: isLimited ? "drop" : "allow",
  };
}

/** The addresses and subnets that a rule matches at the other end. Undefined means all. */
export function remotesOf(
  { peers }: Pick<Plan, "peers">,
  { remote, action }: Rule,
): readonly string[] | undefined {
  if (!remote) return undefined;
  const peer = namedPeer(remote);
  if (!peer) return [remote];
  const addresses = peers?.[remote];
  if (!addresses) return action ? undefined : [];
  // Guests choose their own link-local addresses, and could evade the rule with one.
  return action && peer.kind !== "set" ? [...addresses, "fe80::/10"] : addresses;
}

/** The name of a rule's counter. It stays the same while other rules come and go. */
export function counterOf(group: string, rule: Rule): string {
  return `r${createHash("sha256").update(`${group} ${ruleKey(rule)}`).digest("hex").slice(0, 16)}`;
}

/** The name of the counter for a NIC's packets that no rule matches. */
export function dropCounterOf({ network, mac }: Port, direction: Direction): string {
  return `${tapOf(network, mac)}-${direction}`;
}
