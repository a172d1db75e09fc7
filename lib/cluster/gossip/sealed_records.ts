// SPDX-License-Identifier: GPL-2.0-or-later
import type { Seal } from "../../pki/seal.ts";
import { inBackground } from "../../std/background.ts";
import { RateLimit } from "../../std/rate_limit.ts";
import type { Timers } from "../../std/timers.ts";

/**
 * A check takes 40 µs. Records beyond this are dropped, and the genuine ones are requested from their hosts
 * later.
 */
const CHECKS_PER_SECOND = 2_000;
/** How often a host whose signature does not fit is asked, since its key may be new. */
const ASK_MS = 10_000;

/** Dependencies of {@link SealedRecords}. */
export interface SealedRecordsOptions {
  readonly seal: Seal;
  /** Connects to a host, which shows its certificate, and requests what it has. Never fails. */
  readonly ask: (host: string) => Promise<void>;
  /** Called for a record that its alleged sender has not signed. */
  readonly onForged: (host: string) => void;
  readonly timers: Pick<Timers, "now">;
}

/**
 * Lets only records pass that their hosts have signed. The key of a host is learned from its certificate. If
 * it is unknown or does not fit, this host requests the state of the sender. The answer brings the key, and
 * the content of the record as well.
 */
export class SealedRecords {
  readonly #o: SealedRecordsOptions;
  readonly #checks = new RateLimit(CHECKS_PER_SECOND);
  /** When each host was asked last, or undefined while it is being asked. */
  readonly #asked = new Map<string, number | undefined>();

  constructor(options: SealedRecordsOptions) {
    this.#o = options;
  }

  /** Returns the payload of a record without its signature, or undefined if it does not count. */
  open(host: string, event: string, sealed: Uint8Array): Uint8Array | undefined {
    if (this.#checks.exceeded()) return undefined;
    const payload = this.#o.seal.open(host, event, sealed);
    if (payload === undefined) this.#doubt(host);
    return payload;
  }

  #doubt(host: string): void {
    const { seal, ask, onForged, timers } = this.#o;
    const last = this.#asked.get(host);
    if (this.#asked.has(host) && last === undefined) return;
    if (last !== undefined && timers.now() - last < ASK_MS) {
      if (seal.knows(host)) onForged(host);
      return;
    }
    this.#asked.set(host, undefined);
    inBackground(ask(host).then(() => this.#asked.set(host, timers.now())));
  }
}
