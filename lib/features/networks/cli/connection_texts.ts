// SPDX-License-Identifier: GPL-2.0-or-later
/** Shared with the web UI. */
import { counted } from "../../../cli/output/human.ts";
import type { BlockedConnections } from "../../../model/api.gen.ts";

export function connectionsSummary({ total, unattributed }: BlockedConnections, isDryRun: boolean): string {
  const ended = `${isDryRun ? "Would end" : "Ended"} ${counted(total, "connection")}`;
  if (unattributed === 0) return ended;
  return `${ended}; the rules ${isDryRun ? "would" : "now"} check each packet of ${unattributed} more, ` +
    "whose addresses virtxd does not assign";
}

export function serviceText({ protocol, port }: BlockedConnections["items"][number]): string {
  return port ? `${protocol}:${port}` : protocol;
}
