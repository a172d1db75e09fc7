// SPDX-License-Identifier: GPL-2.0-or-later
import { BRIDGE_PREFIX } from "../../../model/network.ts";

export const HOST_FIREWALL_REMEDY =
  `allow UDP port 4789, and input and forwarding on the devices ${BRIDGE_PREFIX}*`;

/** The policy, or a rule without a condition. */
const DROPS_THE_REST = /policy drop;|^\s*(counter packets \d+ bytes \d+ )?(drop|reject)\b/m;

/**
 * The tables that drop input or forwarded packets by default, and never name our bridges on the way there.
 * Our own table cannot overrule them.
 */
export function blockingTables(ruleset: string): readonly string[] {
  if (!ruleset.includes("table inet virtxd ")) return [];
  return [...ruleset.matchAll(/^table ((?:ip6?|inet) \S+) \{[^]*?^\}/gm)].flatMap(([text, name = ""]) =>
    (name === "inet firewalld" ? !namesBridges(text) : hasBlockingChain(text)) ? name : []
  );
}

function namesBridges(rules: string): boolean {
  return rules.includes(`"${BRIDGE_PREFIX}`);
}

function hasBlockingChain(table: string): boolean {
  const chains = new Map(
    table.matchAll(/^\tchain (\S+) \{([^]*?)^\t\}/gm).map(([, name = "", rules = ""]) => [name, rules]),
  );
  return chains.values().some((base) => {
    if (!/hook (input|forward) /.test(base) || !DROPS_THE_REST.test(base)) return false;
    const reached = new Set([base]);
    for (const rules of reached) {
      for (const [, next = ""] of rules.matchAll(/\b(?:jump|goto) ([^\s,]+)/g)) {
        reached.add(chains.get(next) ?? "");
      }
    }
    return !reached.values().some(namesBridges);
  });
}
