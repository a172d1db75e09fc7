// SPDX-License-Identifier: GPL-2.0-or-later
/** Rules for hosts and agents of 0.3, which only know how to allow four protocols by subnet. */
import { allRules, type Rule, type RuleLists, servicesOverlap } from "./rules.ts";
import { namedPeer } from "../schema/rule_terms.ts";

/** Matches no packet, but makes 0.3 block all other outbound traffic. */
const NOTHING_OUT: Rule = { direction: "out", protocol: "icmp", remote: "0.0.0.0/32" };

export function isLegacyRule({ action, protocol, remote }: Rule): boolean {
  return !action && ["tcp", "udp", "icmp", "any"].includes(protocol) && !namedPeer(remote);
}

/** Rules that 0.3 understands, and that allow nothing which these groups block. */
export function legacyRules(groups: readonly RuleLists[]): readonly Rule[] {
  const rules = groups.flatMap(allRules);
  const denying = rules.filter(({ action }) => action);
  const kept = rules.filter((rule) =>
    isLegacyRule(rule) && !denying.some((one) => servicesOverlap(one, rule))
  );
  const isOutbound = ({ direction }: Rule): boolean => direction === "out";
  return rules.some(isOutbound) && !kept.some(isOutbound) ? [...kept, NOTHING_OUT] : kept;
}
