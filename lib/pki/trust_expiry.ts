// SPDX-License-Identifier: GPL-2.0-or-later
/** Reports the end of the certificates that the cluster trusts for outside services. Nothing renews them. */
import type { Fault, Health } from "../diagnostics/health.ts";
import { EXPIRY_NOTICE_MS, isShortLived } from "../model/access/token_expiry.ts";
import { type Message, msg, safe } from "../model/message.ts";
import { type Clock, dayOf } from "../std/clock.ts";
import { certificatesIn } from "./bundle.ts";

/** The certificates by which one outside service is recognized. */
export interface Trusted extends Pick<Fault, "subject" | "remedy"> {
  /** The same after a restart and on every host, such as `notify/ops`. */
  readonly key: string;
  /** A text without certificates, such as a line of known_hosts, never expires. */
  readonly pem: string;
  /** As the subject of a sentence. */
  readonly what: Message;
}

/** Keeps the problem `trust_expiring` for the certificates of one feature. */
export class TrustExpiry {
  #reported: ReadonlySet<string> = new Set();
  /** The end of each PEM text, so that it is parsed once. */
  #ends: ReadonlyMap<string, number> = new Map();

  constructor(private readonly health: Health | undefined, private readonly clock: Clock) {}

  /** @param all the problems of those that are no longer among them end */
  review(all: readonly Trusted[]): void {
    const now = this.clock();
    const ends = new Map<string, number>();
    const reported = new Set<string>();
    for (const { key, pem, what, ...fault } of all) {
      const expires = this.#ends.get(pem) ?? lastEndIn(pem);
      ends.set(pem, expires);
      if (expires - now > EXPIRY_NOTICE_MS) continue;
      const cause = `expiry of ${key}`;
      reported.add(cause);
      this.health?.report(cause, { code: "trust_expiring", ...fault, ...expiryOf(what, expires, now) });
    }
    for (const cause of this.#reported.difference(reported)) this.health?.clear(cause);
    this.#reported = reported;
    this.#ends = ends;
  }
}

/** The expiry itself is a second cause, so that it is notified as well. */
export function expiryOf(what: Message, expires: number, now: number): Pick<Fault, "reason" | "causes"> {
  const day = safe(dayOf(expires));
  const soon = { key: "soon", reason: msg`${what} is only valid until ${day}` };
  const over = { key: "over", reason: msg`${what} has expired on ${day}` };
  return now < expires
    ? { reason: soon.reason, causes: [soon] }
    : { reason: over.reason, causes: [over, soon] };
}

/** A bundle often has a CA beside its successor, so the latest end counts. Infinity means no news. */
function lastEndIn(pem: string): number {
  const ends = certificatesIn(pem).map(({ validFrom, validTo }) => {
    const expires = Date.parse(validTo);
    return isShortLived({ created: Date.parse(validFrom), expires }) ? Infinity : expires;
  });
  return ends.length > 0 ? Math.max(...ends) : Infinity;
}
