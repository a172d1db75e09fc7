// SPDX-License-Identifier: GPL-2.0-or-later
import { openAgent } from "../daemon/cluster.ts";
import { ConfigError, loadConfig } from "../daemon/config.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { VirtxError } from "../model/error.ts";
import { findOldHosts } from "../peers/old_hosts.ts";
import type { Problem } from "./problems.ts";

/**
 * The members beside which virtxd would refuse to start. None if this host has no agent yet; other checks
 * report a broken agent or configuration.
 */
export async function oldHostProblems(): Promise<readonly Problem[]> {
  try {
    const { values } = await loadConfig({ values: new Map() }, {});
    await using serf = await openAgent(values, silentLogger, new AbortController().signal);
    const refusal = serf && await findOldHosts(serf);
    return refusal ? [refusal] : [];
  } catch (error) {
    if (error instanceof ConfigError || (error instanceof VirtxError && !error.isDefect)) return [];
    throw error;
  }
}
