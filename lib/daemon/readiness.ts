// SPDX-License-Identifier: GPL-2.0-or-later
import type { Readiness } from "../api/routes/service.ts";
import { untoldReason } from "../cluster/replication/untold_hosts.ts";
import type { Health } from "../diagnostics/health.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";

/** Returns what /readyz answers: whether this host can serve all requests, and why not. */
export function readiness(
  { hypervisor, monitor, cluster }: LocalHost & OtherHosts,
  { conditions }: Health,
): Readiness {
  const reasons = conditions.filter(({ blocking }) => blocking).map(({ reason }) => reason);
  const degraded = conditions.filter(({ blocking, severity }) => !blocking && severity !== "info").map((
    { reason },
  ) => reason);
  const elsewhere = conditions.filter((condition) => condition.elsewhere).map(({ reason }) => reason);
  if (!hypervisor.connected) reasons.push("libvirt is unreachable");
  else if (monitor.staleSince !== undefined) reasons.push("catching up with libvirt");
  if (!cluster.caughtUp) reasons.push(`catching up with the other hosts: ${cluster.unsure ?? "almost done"}`);
  else if (cluster.untold.length > 0) degraded.push(untoldReason(cluster.untold));
  return { ready: reasons.length === 0, reasons, degraded, elsewhere };
}
