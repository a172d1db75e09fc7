// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds rules that can never match, because rules of higher precedence take all their packets. */
import { Subnet } from "../../../model/definition/subnet.ts";
import { ACTIONS, namedPeer } from "../schema/rule_terms.ts";
import { actionOf, allRules, portRange, type Rule, type RuleLists, ruleText } from "./rules.ts";

const EVERYWHERE = ["0.0.0.0/0", "::/0"];

type Group = RuleLists & { readonly name: string };

interface ParsedRule {
  readonly group: string;
  readonly rule: Rule;
  /** Sorted. */
  readonly ports: readonly (readonly [number, number])[];
  /** Where its peer may be. A named one may be anywhere. */
  readonly subnets: readonly Subnet[];
  readonly isNamed: boolean;
}

/** The rules of groups that apply together. */
export class Precedence {
  readonly #rules: readonly ParsedRule[];
  /** Each range of each blocking rule, by its first port. */
  readonly #blocked: readonly { readonly first: number; readonly last: number; readonly by: ParsedRule }[];

  constructor(groups: readonly Group[]) {
    this.#rules = groups.flatMap((group) => allRules(group).map((rule) => parsed(group.name, rule)));
    this.#blocked = this.#rules.filter(({ rule }) => rule.action)
      .flatMap((by) => by.ports.map(([first, last]) => ({ first, last, by })))
      .sort((a, b) => a.first - b.first || b.last - a.last);
  }

  /** A warning for each dead rule of a group, or that this group outranks. */
  warnings(about: string): readonly string[] {
    return this.#rules.flatMap((dead) => {
      const blockers = this.#blockersOf(dead);
      const blocker = blockers.find(({ group }) => group === about) ?? (dead.group === about && blockers[0]);
      if (!blocker) return [];
      const text = ({ group, rule }: ParsedRule): string =>
        ruleText(rule) + (group === about ? "" : ` of group ${group}`);
      const verb = blockers.length > 1 ? "and others outrank" : "outranks";
      return `${dead.rule.direction}bound rule ${text(dead)} can never match: ${text(blocker)} ${verb} it`;
    });
  }

  /** One of the rules that together block all that `rule` would match. */
  blockerOf(rule: Rule): Pick<ParsedRule, "group" | "rule"> | undefined {
    return this.#blockersOf(parsed("", rule))[0];
  }

  #blockersOf(weaker: ParsedRule): readonly ParsedRule[] {
    const blockers = new Set<ParsedRule>();
    for (const subnet of weaker.subnets) {
      const stronger = new Set(this.#rules.filter((one) => one.rule.action && outranks(one, weaker, subnet)));
      const ranges = this.#blocked.values().filter(({ by }) => stronger.has(by));
      let range = stronger.size > 0 ? ranges.next().value : undefined;
      let port = 0;
      for (const [first, last] of weaker.ports) {
        for (port = Math.max(port, first); port <= last; port = range.last + 1) {
          while (range && range.last < port) range = ranges.next().value;
          if (!range || range.first > port) return [];
          blockers.add(range.by);
        }
      }
    }
    return [...blockers];
  }
}

function parsed(group: string, rule: Rule): ParsedRule {
  const isNamed = namedPeer(rule.remote) !== undefined;
  return {
    group,
    rule,
    isNamed,
    ports: (rule.ports?.length ? rule.ports : ["1-65535"]).map(portRange).sort(([a], [b]) => a - b),
    subnets: (rule.remote && !isNamed ? [rule.remote] : EVERYWHERE).map((text) => new Subnet(text)),
  };
}

/** Ports aside, and for the peers of the weaker rule in one subnet. */
function outranks(
  { rule, subnets, isNamed }: ParsedRule,
  { rule: weaker }: ParsedRule,
  where: Subnet,
): boolean {
  return rule.direction === weaker.direction &&
    (rule.protocol === "any" || rule.protocol === weaker.protocol) &&
    ACTIONS.indexOf(actionOf(rule)) < ACTIONS.indexOf(actionOf(weaker)) &&
    (isNamed
      ? rule.remote === weaker.remote
      : subnets.some((subnet) => subnet.prefix <= where.prefix && subnet.overlaps(where)));
}
