// SPDX-License-Identifier: GPL-2.0-or-later
/** How often a host writes its heartbeat. */
export const HEARTBEAT_MS = 2_000;
/** How long a host must be silent before it is fenced. */
export const SILENT_MS = 10_000;
/** A longer time between two answers of the storage is an outage. */
export const GAP_MS = 6_000;
/** After an outage, the clients of the storage need this long to reconnect. */
export const AFTER_OUTAGE_MS = 60_000;

/**
 * Measures how long a host that Serf has lost shows no sign of life on the storage. Both kinds of fence
 * device are triggered by it. Times are milliseconds on a monotonic clock.
 */
export class Silence {
  #beat: string | undefined;
  #since: number;
  #readAt: number;
  #neededMs = SILENT_MS;

  constructor(now: number) {
    this.#since = now;
    this.#readAt = now;
  }

  /** When the host's heartbeat was last read. */
  get readAt(): number {
    return this.#readAt;
  }

  /** How much longer than required the host was silent at the last read. Negative if it is too early. */
  get excessMs(): number {
    return this.#readAt - this.#since - this.#neededMs;
  }

  /** Whether two heartbeats are missing, so that it is worth looking for other signs of life. */
  hasMissedBeats(beat: string, now: number): boolean {
    return beat === this.#beat && now - this.#since > 2 * HEARTBEAT_MS;
  }

  /** @param isAlive whether the host has shown another sign of life */
  observe(beat: string, now: number, isAlive: boolean = false): void {
    const isGap = now - this.#readAt > GAP_MS;
    if (isGap || isAlive || beat !== this.#beat) {
      this.#since = now;
      this.#neededMs = isGap ? AFTER_OUTAGE_MS : SILENT_MS;
    }
    this.#beat = beat;
    this.#readAt = now;
  }

  /** Records a failed read, which counts as an outage. */
  interrupt(): void {
    this.#readAt = -Infinity;
  }
}
