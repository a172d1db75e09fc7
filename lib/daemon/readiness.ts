// SPDX-License-Identifier: GPL-2.0-or-later
import type { Readiness } from "../api/routes/service.ts";
import { untoldReason } from "../cluster/replication/untold_hosts.ts";
import type { Health } from "../diagnostics/health.ts";
import type { ProblemCode } from "../model/problem_codes.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";

/** The problems by which hosts cannot hear each other, or differ on their VMs, storage, rights or time. */
const AGREEMENT_CODES: ReadonlySet<ProblemCode> = new Set([
  "access_list_stale",
  "access_list_tampered",
  "clock_skew",
  "definition_unreadable",
  "disk_missing",
  "disk_shared",
  "gossip_failing",
  "host_duplicate",
  "host_port_blocked",
  "host_unreachable",
  "libvirt_unavailable",
  "object_rejected",
  "peer_data_invalid",
  "pool_unavailable",
  "record_unreadable",
  "serf_unavailable",
  "storage_mismatch",
  "storage_unavailable",
  "vm_at_both_sites",
  "vm_defined_twice",
  "vm_undefined",
]);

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
  const unrelated = conditions.filter(({ code, blocking, severity }) =>
    !blocking && severity !== "info" && !AGREEMENT_CODES.has(code)
  )
    .map(({ reason }) => reason);
  return { ready: reasons.length === 0, reasons, degraded, elsewhere, unrelated };
}
