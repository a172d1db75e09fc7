// SPDX-License-Identifier: GPL-2.0-or-later
import { BRIDGE_PREFIX } from "../../../model/network.ts";

const FIREWALLD = "inet firewalld";
const TABLE = /^table ((?:ip6?|inet) \S+) \{[^]*?^\}/gm;
const JUMP = /\b(?:jump|goto) ([^\s,]+)/g;

/** How to let guests through the firewall that has these tables. */
export function hostFirewallRemedy(tables: readonly string[]): string {
  const bridges = `${BRIDGE_PREFIX}+`;
  return tables.includes(FIREWALLD)
    ? `run firewall-cmd --zone=trusted --change-interface=${bridges} && ` +
      `firewall-cmd --permanent --zone=trusted --change-interface=${bridges}`
    : `allow UDP port 4789, and input and forwarding on the devices ${BRIDGE_PREFIX}*`;
}

/** The firewall that has these tables, for a message. */
export function hostFirewallName(tables: readonly string[]): string {
  const name = tables.includes(FIREWALLD) ? "firewalld" : "a host firewall such as Docker's or ufw";
  return `${name} (nftables table ${tables.join(", ")})`;
}

/** The policy, or a rule without a condition. */
const DROPS_THE_REST = /policy drop;|^\s*(counter packets \d+ bytes \d+ )?(drop|reject)\b/m;

/**
 * The tables that drop input or forwarded packets by default, and never name our bridges on the way there.
 * Our own table cannot overrule them.
 */
export function blockingTables(ruleset: string): readonly string[] {
  if (!ruleset.includes("table inet virtxd ")) return [];
  return [...ruleset.matchAll(TABLE)].flatMap(([text, name = ""]) =>
    (name === FIREWALLD ? !namesBridges(text) : hasBlockingChain(text)) ? name : []
  );
}

function namesBridges(rules: string): boolean {
  return rules.includes(`"${BRIDGE_PREFIX}`);
}

function chainsOf(table: string): ReadonlyMap<string, string> {
  return new Map(
    table.matchAll(/^\tchain (\S+) \{([^]*?)^\t\}/gm).map(([, name = "", rules = ""]) => [name, rules]),
  );
}

function hasBlockingChain(table: string): boolean {
  const chains = chainsOf(table);
  return chains.values().some((base) => {
    if (!/hook (input|forward) /.test(base) || !DROPS_THE_REST.test(base)) return false;
    const reached = new Set([base]);
    for (const rules of reached) {
      for (const [, next = ""] of rules.matchAll(JUMP)) {
        reached.add(chains.get(next) ?? "");
      }
    }
    return !reached.values().some(namesBridges);
  });
}

/**
 * The tables that are certain to drop a guest's DHCP request: they drop by default, and none of their rules
 * could accept it. A condition that is not understood counts as met, so a doubt never stops a launch.
 */
export function tablesDroppingDhcp(ruleset: string): readonly string[] {
  return [...ruleset.matchAll(TABLE)].flatMap(([table, name = ""]) => {
    const chains = chainsOf(table.replace(/\b(comment|prefix) "[^"]*"/g, ""));
    const drops = chains.values().some((base) => {
      if (!/hook input /.test(base) || !DROPS_THE_REST.test(base)) return false;
      const reached = new Set([base]);
      for (const chain of reached) {
        for (
          const rule of chain.split("\n").filter((line) => !/hook input /.test(line) && mayMatchDhcp(line))
        ) {
          if (/\b(accept|queue|vmap @)/.test(rule) || chain === base && /\b(return|goto)\b/.test(rule)) {
            return false;
          }
          for (const [, next = ""] of rule.matchAll(JUMP)) reached.add(chains.get(next) ?? "");
        }
      }
      return true;
    });
    return drops && !name.startsWith("ip6 ") && !/^\tflags .*dormant/m.test(table) ? name : [];
  });
}

/** Whether a rule may apply to a new IPv4 broadcast to UDP port 67 on one of our bridges. */
function mayMatchDhcp(rule: string): boolean {
  if (/!| \. |\bvmap\b/.test(rule)) return true;
  const valuesOf = (key: string): readonly string[] | undefined =>
    new RegExp(`\\b${key} (\\{[^}]*\\}|[^@\\s]\\S*)`).exec(rule)?.[1]?.match(/[^\s{},"]+/g) ?? undefined;
  const allows = (key: string, fits: (value: string) => boolean): boolean =>
    valuesOf(key)?.some(fits) ?? true;
  const isOurs = (device: string): boolean =>
    device.startsWith(BRIDGE_PREFIX) || device.endsWith("*") && BRIDGE_PREFIX.startsWith(device.slice(0, -1));
  return !/\b(ip6 [sd]addr|tcp [sd]port|icmp(v6)? type|ct status dnat)\b/.test(rule) &&
    allows("iif(?:name)?", isOurs) &&
    allows("ct state", (state) => state === "new" || state === "untracked") &&
    allows("(?:l4proto|ip protocol)", (protocol) => protocol === "udp" || protocol === "17") &&
    allows("udp dport", (port) => port === "67" || !/^\d+$/.test(port));
}
