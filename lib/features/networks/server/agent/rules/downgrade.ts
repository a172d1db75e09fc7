// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * 0.3 knows neither deny rules nor a network's group, and replaces our tables. So an agent that stops leaves
 * a copy of those NICs' filters in a table that 0.3 does not touch. A packet must then pass both.
 */
import type { Direction } from "../../../schema/rule_terms.ts";
import { isPlanOfOlderDaemon, type Plan } from "../../plan.ts";
import { Filters, type Tap, tapsOf } from "./filters.ts";
import { anyOf, block, hook, type Tracking } from "./syntax.ts";

export const DOWNGRADE_TABLE = "bridge virtxd-downgrade";

/** The NICs on which 0.3 could allow more than this plan does. */
export function tapsAtRisk(plan: Plan): readonly Tap[] {
  if (isPlanOfOlderDaemon(plan)) return [];
  const denying = new Set(plan.groups.filter(({ deny }) => deny?.length).map(({ name }) => name));
  return tapsOf(plan).filter(({ port, network }) =>
    network.firewall || port.groups.some((name) => denying.has(name))
  );
}

/** The input for `nft -f` that adds the table. Undefined if no NIC needs it. */
export function downgradeRuleset(plan: Plan, tracking: Tracking): string | undefined {
  const taps = tapsAtRisk(plan);
  if (taps.length === 0) return undefined;
  const filters = new Filters(plan, tracking);
  const dispatch = (key: string, direction: Direction): readonly string[] =>
    anyOf(`${key} vmap`, taps.map((one) => `"${one.tap}" : ${filters.verdict(one, direction)}`), "");
  const hooks = [
    hook("from-guest", filters.outboundHook, dispatch("iifname", "out")),
    hook("to-guest", "filter hook postrouting priority 0", dispatch("oifname", "in")),
  ];
  const table = `table ${DOWNGRADE_TABLE}`;
  return [table, `delete ${table}`, block(table, [...filters.declarations, ...hooks]), ""].join("\n");
}
