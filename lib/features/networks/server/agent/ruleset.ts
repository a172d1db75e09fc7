// SPDX-License-Identifier: GPL-2.0-or-later
import type { Plan } from "../plan.ts";
import { guestChains } from "./rules/guests.ts";
import { hostChains } from "./rules/host.ts";
import { relayRules } from "./rules/relay.ts";
import { block, type Tracking } from "./rules/syntax.ts";

export const TABLES = ["bridge virtxd", "inet virtxd"] as const;
/** A copy of some filters, which an agent of 0.4 to 0.7 leaves when it stops. */
const LEFTOVER_TABLE = "bridge virtxd-downgrade";

/**
 * The input for `nft -f` that replaces both tables in one transaction.
 * @param routes the host's own
 * @param tracking undefined if no rule needs it
 * @param addresses the host's own
 */
export function ruleset(
  plan: Plan,
  routes: readonly string[],
  tracking: Tracking | undefined,
  closesStrays: boolean,
  addresses: readonly string[] = [],
): string {
  // A plan that 0.3 has stored may allow more than that copy.
  const replaced = plan.forwards ? [...TABLES, LEFTOVER_TABLE] : TABLES;
  const lines = replaced.flatMap((table) => [`table ${table}`, `delete table ${table}`]);
  if (plan.networks.length > 0) {
    const relay = relayRules(plan, tracking);
    lines.push(block(`table ${TABLES[0]}`, guestChains(plan, relay, tracking, closesStrays)));
    lines.push(block(`table ${TABLES[1]}`, hostChains(plan, relay, routes, tracking, addresses)));
  }
  return lines.join("\n") + "\n";
}
