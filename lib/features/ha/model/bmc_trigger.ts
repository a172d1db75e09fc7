// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostLease } from "../../../model/lease.ts";
import { AFTER_OUTAGE_MS, GAP_MS, HEARTBEAT_MS, Silence, SILENT_MS } from "./silence.ts";

/** BMCs are slow, so hosts do not all ask at once: each begins this much after the one before. */
export const TURN_MS = 3_000;
/** With a longer time between two of this host's heartbeats, the storage may be delaying renewals too. */
const SLOW_MS = HEARTBEAT_MS + 1_500;

/** A lease's `stamp` is the time of its last renewal, in seconds on its host's monotonic clock. */
type Renewal = Pick<HostLease, "generation" | "stamp" | "ioTimeoutS">;

/** What virtxd keeps writing to /vms: a value that always changes, and the last renewal of its own lease. */
export interface LeaseHeartbeat extends Pick<HostLease, "generation" | "stamp"> {
  readonly beat: string;
}

/** When a renewal is overdue. sanlock begins one 2 × io_timeout, and up to 1.5 s more, after the last. */
export function overdueAfterMs({ ioTimeoutS }: Pick<HostLease, "ioTimeoutS">): number {
  return 2_000 * ioTimeoutS + 3_000;
}

/** False if sanlock has gone on without the heartbeat: virtxd was stopped. */
export function isCurrent(heartbeat: LeaseHeartbeat | undefined, lease: Renewal): boolean {
  return heartbeat?.generation === lease.generation &&
    Number(lease.stamp - heartbeat.stamp) <= 3 * lease.ioTimeoutS;
}

/**
 * Decides when a host may be powered off before its lease fails. Its {@link Silence} only speaks for virtxd,
 * so its sanlock must be overdue as well. Neither counts unless this host's own writes have been prompt.
 * The daemon and the simulator both use this. Times are milliseconds on a monotonic clock.
 */
export class BmcTrigger {
  #suspects = new Map<string, { readonly silence: Silence; readonly last: LeaseHeartbeat }>();
  #wroteAt = -Infinity;
  #steadyAt = -Infinity;

  /** Records that this host's heartbeat has reached the storage. The first one may follow an outage. */
  wrote(now: number): void {
    const gapMs = now - this.#wroteAt;
    this.#wroteAt = now;
    if (gapMs <= SLOW_MS) return;
    this.#steadyAt = Math.max(this.#steadyAt, now + (gapMs > GAP_MS ? AFTER_OUTAGE_MS : SILENT_MS));
  }

  /** Whether the storage has served this host well enough to blame others for their silence. */
  isSteady(now: number): boolean {
    return now >= this.#steadyAt && now - this.#wroteAt <= SLOW_MS;
  }

  /** Takes the heartbeats of the hosts that Serf has lost, as they were just read. */
  observe(heartbeats: ReadonlyMap<string, LeaseHeartbeat>, now: number): void {
    if (heartbeats.size === 0 && this.#suspects.size === 0) return;
    const before = this.#suspects;
    this.#suspects = new Map();
    for (const [host, last] of heartbeats) {
      const silence = before.get(host)?.silence ?? new Silence(now);
      silence.observe(last.beat, now);
      this.#suspects.set(host, { silence, last });
    }
  }

  /**
   * For how long a host has been due for fencing. Negative if it is not.
   * @param unrenewedMs for how long its lease has been unchanged
   */
  dueForMs(host: string, lease: Renewal, unrenewedMs: number, now: number): number {
    const suspect = this.#suspects.get(host);
    if (suspect === undefined || now - suspect.silence.readAt > HEARTBEAT_MS) return -Infinity;
    if (!this.isSteady(now) || !isCurrent(suspect.last, lease)) return -Infinity;
    return Math.min(suspect.silence.excessMs, unrenewedMs - overdueAfterMs(lease));
  }
}
