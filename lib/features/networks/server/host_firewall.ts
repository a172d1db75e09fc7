// SPDX-License-Identifier: GPL-2.0-or-later
import { BRIDGE_PREFIX } from "../../../model/network.ts";

export const HOST_FIREWALL_REMEDY =
  `allow UDP port 4789, and input and forwarding on the devices ${BRIDGE_PREFIX}*`;

/** The tables that drop by default and never name our bridges. Our own table cannot overrule them. */
export function blockingTables(ruleset: string): readonly string[] {
  if (!ruleset.includes("table inet virtxd ")) return [];
  return [...ruleset.matchAll(/^table ((?:ip6?|inet) \S+) \{[^]*?^\}/gm)].flatMap(([text, name = ""]) =>
    /hook (input|forward) .*policy drop|^table inet firewalld /.test(text) &&
      !text.includes(`"${BRIDGE_PREFIX}`)
      ? name
      : []
  );
}
