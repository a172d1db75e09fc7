// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { isActive } from "../../host/local_domains.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Leases } from "../../lease/leases.ts";
import { Runstate } from "../../model/enums.ts";
import { monotonicS } from "../../posix/monotonic.ts";
import { listed } from "../../std/listed.ts";
import type { Autostart } from "./autostart.ts";
import type { EndLog } from "./end_log.ts";
import { reportHold } from "./hold_report.ts";

/** Dependencies of {@link watchLease}. */
export interface LeaseWatchOptions {
  readonly monitor: Pick<HostMonitor, "domain" | "domains">;
  readonly leases: Pick<Leases, "secondsLeft"> & Partial<Pick<Leases, "holds">>;
  readonly isStorageAway: () => boolean;
  readonly ends: Pick<EndLog, "expire" | "awaitingRestart">;
  readonly autostart: Pick<Autostart, "restart">;
  readonly health: Health;
  readonly log: Logger;
}

/** One look at this host's lease: counts down to its expiry, and has the guests that it cost restarted. */
export async function watchLease(o: LeaseWatchOptions): Promise<void> {
  const { monitor, leases, ends, autostart, health, log } = o;
  const named = (vms: readonly string[]): MessageLike =>
    msg`${safe(vms.length === 1 ? "VM" : "VMs")} ${
      listed(vms.map((vm) => `"${monitor.domain(vm)?.summary.name ?? vm}"`))
    }`;

  const waiting = ends.awaitingRestart;
  autostart.restart(waiting);
  if (waiting.length === 0) health.clear("lost leases");
  else {
    const reason = msg`the host's lease expired, which ended ${named(waiting)}`;
    const causes = waiting.map((vm) => ({
      key: vm,
      reason: msg`the host's lease expired, which ended ${named([vm])}`,
    }));
    health.report("lost leases", { code: "vm_lease_lost", reason, causes });
  }

  const state = leases.holds?.files.state.read();
  if (state !== undefined) reportHold(health, state.hold, monotonicS());
  const held = new Set(state?.guests.map(({ vm }) => vm));

  const left = await leases.secondsLeft(o.isStorageAway());
  // A paused guest holds no lease.
  const guests = left === undefined ? [] : [...monitor.domains()]
    .filter((domain) => isActive(domain) && domain.runstate !== Runstate.paused && isGuarded(domain.xml))
    .map(({ uuid }) => uuid);
  // It lasts until vm_lease_lost takes over. Otherwise the expiry would be notified as a resolution.
  const wasCounting = health.conditions.some(({ code }) => code === "lease_expiring");
  const doomed = guests.filter((vm) => !held.has(vm) && (left || (wasCounting && !waiting.includes(vm))));
  if (doomed.length === 0) health.clear("lease expiry");
  else {
    const reason = left
      ? msg`sanlock kills ${named(doomed)} in ${left} s unless it can renew the host's lease on /vms,
        or all hosts have lost /vms`
      : msg`the host's lease on /vms has expired, so sanlock is killing ${named(doomed)}`;
    const isNew = health.report("lease expiry", { code: "lease_expiring", reason });
    if (isNew) log.warn("the host's lease is expiring", { reason: String(reason) });
  }
  // Held guests count too, so that they restart if the hold fails.
  await ends.expire(new Set([...left === 0 ? guests : [], ...held]));
}
