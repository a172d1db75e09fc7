// SPDX-License-Identifier: GPL-2.0-or-later
import { BRIDGE_PREFIX } from "../../../model/network.ts";
import { missingPackages, output, TOOLS } from "../server/tools.ts";
import { installCommand } from "../../../posix/distribution.ts";
import type { Problem } from "../../../setup/problems.ts";

/** Names missing packages, and host firewalls that are in the way of managed networks. */
export async function networkAdvice(): Promise<readonly Problem[]> {
  const missing = await missingPackages(), what = "Managed networks cannot be used on this host";
  if (missing.length > 0) return [{ what, todo: installCommand(missing) }];
  return blockingTables(await output(TOOLS.nft, "--terse", "list", "ruleset").catch(() => "")).map((
    table,
  ) => ({
    what: `The host's firewall (nftables table ${table}) may block guests on managed networks`,
    todo: `allow UDP port 4789, and input and forwarding on the devices ${BRIDGE_PREFIX}*`,
  }));
}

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
