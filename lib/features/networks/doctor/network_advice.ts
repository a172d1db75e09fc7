// SPDX-License-Identifier: GPL-2.0-or-later
import { blockingTables, hostFirewallRemedy } from "../server/host_firewall.ts";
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
    todo: hostFirewallRemedy([table]),
  }));
}
