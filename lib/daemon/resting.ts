// SPDX-License-Identifier: GPL-2.0-or-later
import { isActive } from "../host/local_domains.ts";
import { Job, quietMs, rest, REST_BEAT_MS, wake } from "../std/regularly.ts";
import type { Core } from "./feature.ts";

/** Scans confirm in their next runs what they have found, which has to be over first. */
const QUIET_MS = 120_000;

type Parts = Pick<Core, "monitor" | "operations" | "files" | "mount" | "hypervisor">;

/**
 * Lets a single host rest while it has no guest, operation or client: most of its periodic work then runs
 * only every two minutes. A request or an event of libvirt wakes it at once. A member of a cluster never
 * rests, since other hosts change the storage, and wait for its signs of life.
 */
export function restWhileIdle(
  held: AsyncDisposableStack,
  { monitor, operations, files, mount, hypervisor }: Parts,
  listeners: { hasConnections(): boolean },
): void {
  let revision = monitor.revision;
  const look = (): void => {
    const isBusy = monitor.revision !== revision || !hypervisor.connected || listeners.hasConnections() ||
      (files.refusal() ?? mount.refusal) !== undefined || files.hasWaitedFor(REST_BEAT_MS / 2) ||
      [...monitor.domains()].some(isActive) || operations.list({ state: "running", limit: 1 }).length > 0;
    revision = monitor.revision;
    if (isBusy) wake();
    else if (quietMs() >= QUIET_MS) rest();
  };
  held.use(new Job(look, { everyMs: REST_BEAT_MS, keepsPace: true }));
  held.use(monitor.onEvent(wake));
  held.use(operations.watch(wake));
  held.defer(wake);
}
