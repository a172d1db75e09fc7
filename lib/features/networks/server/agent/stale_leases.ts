// SPDX-License-Identifier: GPL-2.0-or-later
/** A restart interrupts DNS for a moment, so no guest may cause them at will. */
const RESTART_GAP_MS = 10_000;
/** A client that is refused again has another reason, such as a second DHCP client in its guest. */
const SAME_CLIENT_GAP_MS = 300_000;

const REFUSAL =
  /DHCP(?:ADVERTISE|REPLY)\(\S+\) (?:\S+ )?([\da-f:.]+) (?:no addresses available|address in use)/g;

/**
 * dnsmasq binds a fixed IPv6 address to the first DUID that asks, and refuses the same NIC after a
 * reinstallation or a new machine ID. Only a restart makes it forget. The client keeps asking meanwhile.
 */
export class StaleLeases {
  /** When dnsmasq was restarted for a client, by DUID. */
  readonly #restarts = new Map<string, number>();
  #refused: string | undefined;
  #partialLine = "";

  /** @param now monotonic milliseconds */
  constructor(private readonly now: () => number = () => performance.now()) {}

  /** Takes the next piece of dnsmasq's log. */
  read(text: string): void {
    const log = this.#partialLine + text;
    const end = log.lastIndexOf("\n") + 1;
    this.#partialLine = log.slice(end);
    for (const [duid, at] of this.#restarts) {
      if (this.now() - at >= SAME_CLIENT_GAP_MS) this.#restarts.delete(duid);
    }
    for (const [, duid = ""] of log.slice(0, end).matchAll(REFUSAL)) {
      if (!this.#restarts.has(duid)) this.#refused = duid;
    }
  }

  get needsRestart(): boolean {
    return this.#refused !== undefined &&
      this.#restarts.values().every((at) => this.now() - at >= RESTART_GAP_MS);
  }

  /** Notes that dnsmasq has ended, and its leases with it. */
  forgotten(): void {
    if (this.#refused !== undefined) this.#restarts.set(this.#refused, this.now());
    this.#refused = undefined;
  }
}
