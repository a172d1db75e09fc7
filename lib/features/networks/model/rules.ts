// SPDX-License-Identifier: GPL-2.0-or-later
/** What firewall rules mean, for the agent, the daemon and the clients alike. */
import { HIDDEN_PEER } from "../../../model/network.ts";
import { type Action, type Direction, namedPeer, type Protocol } from "../schema/rule_terms.ts";

export const VERDICT_WORDS = {
  allow: "allowed",
  drop: "dropped",
  reject: "rejected",
  unknown: "unknown",
} as const;

export interface Rule {
  readonly direction: Direction;
  readonly protocol: Protocol;
  readonly ports?: readonly string[] | undefined;
  readonly remote?: string | undefined;
  /** Without it, the rule allows. */
  readonly action?: "drop" | "reject" | undefined;
  readonly log?: boolean | undefined;
  readonly description?: string | undefined;
}

/** The lists are separate because the API defines every item of `rules` as allowing. */
export interface RuleLists {
  readonly rules: readonly Rule[];
  readonly deny?: readonly Rule[] | undefined;
}

export function allRules({ rules, deny = [] }: RuleLists): readonly Rule[] {
  return [...deny, ...rules];
}

/** The rules as people are shown them, including those whose peer is hidden from a private scope. */
export function shownRules(
  group: RuleLists & { readonly hidden_rules?: readonly Rule[] | undefined },
): readonly Rule[] {
  return [
    ...allRules(group),
    ...(group.hidden_rules ?? []).map((rule) => ({ ...rule, remote: HIDDEN_PEER })),
  ];
}

/** The distinct named peers of some groups, as KIND:NAME. */
export function peersOf(groups: readonly RuleLists[]): readonly string[] {
  const remotes = groups.flatMap(allRules).flatMap(({ remote }) => remote && namedPeer(remote) ? remote : []);
  return [...new Set(remotes)].sort();
}

export function actionOf({ action }: Rule): Action {
  return action ?? "allow";
}

/** A rule as the command line takes it, without its direction and description. */
export function ruleText({ action, log, protocol, ports, remote }: Rule): string {
  const peer = namedPeer(remote) ? remote : remote?.toLowerCase();
  return [log && "log", action, protocol, ports?.join()].filter(Boolean).join(":") + (peer ? `@${peer}` : "");
}

/** Identifies a rule within its group. */
export function ruleKey(rule: Rule): string {
  return `${rule.direction} ${ruleText({ ...rule, log: false })}`;
}

/** The bounds of "80" or "8000-8080". */
export function portRange(text: string): readonly [first: number, last: number] {
  const [first = 0, last = first] = text.split("-").map(Number);
  return [first, last];
}

export function portsOverlap(one: string, other: string): boolean {
  const [first, last] = portRange(one);
  const [otherFirst, otherLast] = portRange(other);
  return first <= otherLast && otherFirst <= last;
}

/** Whether some packet has the direction, protocol and port of both rules. */
export function servicesOverlap(one: Rule, other: Rule): boolean {
  if (one.direction !== other.direction) return false;
  if (one.protocol === "any" || other.protocol === "any") return true;
  if (one.protocol !== other.protocol) return false;
  if (!one.ports?.length || !other.ports?.length) return true;
  return one.ports.some((range) => other.ports?.some((theirs) => portsOverlap(range, theirs)));
}
