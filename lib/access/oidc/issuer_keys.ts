// SPDX-License-Identifier: GPL-2.0-or-later
import type { createLocalJWKSet, JWK } from "jose";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { awaitedLater, inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { askIssuer } from "./ask_issuer.ts";

/** An issuer is asked no more often than this, whatever tokens arrive and whether it answers or not. */
const PAUSE_MS = 30_000;
/** After this time it is asked again, to notice which keys it has withdrawn. */
const FRESH_MS = 600_000;

/** Finds the key of a token. */
type KeySet = ReturnType<typeof createLocalJWKSet>;

export interface IssuerKeysOptions {
  /** See OidcSettings. */
  readonly url: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The public keys of an issuer. They are read when the first token arrives. If the issuer does not answer,
 * those that are known stay valid.
 */
export class IssuerKeys implements Disposable {
  readonly #o: IssuerKeysOptions;
  readonly #ended = new AbortController();
  #known: KeySet | undefined;
  #knownAt = -Infinity;
  #askedAt = -Infinity;
  #asking: Promise<void> | undefined;

  constructor(options: IssuerKeysOptions) {
    this.#o = options;
  }

  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  /** @throws VirtxError unavailable if no key is known */
  async current(): Promise<KeySet> {
    if (this.#known === undefined) await this.refresh();
    else if (this.#isLongAgo(this.#knownAt, FRESH_MS)) inBackground(this.refresh());
    if (this.#known === undefined) {
      throw new VirtxError("unavailable", "the identity provider's keys are not known");
    }
    return this.#known;
  }

  /** Reads the keys again, unless that was tried a moment ago. Failures are logged. */
  async refresh(): Promise<void> {
    if (this.#asking === undefined && !this.#isLongAgo(this.#askedAt, PAUSE_MS)) return;
    await (this.#asking ??= awaitedLater(this.#ask()));
  }

  async #ask(): Promise<void> {
    const { url, clock, log } = this.#o;
    this.#askedAt = clock();
    try {
      const { status, body } = await askIssuer(url, { signal: this.#ended.signal });
      if (status !== 200) throw new VirtxError("unavailable", `${url} answers with status ${status}`);
      const { createLocalJWKSet } = await import("jose");
      this.#known = createLocalJWKSet({ keys: body.raw("keys") as JWK[] }); // throws if these are not keys
      this.#knownAt = clock();
    } catch (error) {
      if (!this.#ended.signal.aborted) {
        log.warn("cannot read the keys of the identity provider", { reason: errorMessage(error) });
      }
    } finally {
      this.#asking = undefined;
    }
  }

  /** The clock may have been set back since. */
  #isLongAgo(time: number, ms: number): boolean {
    return Math.abs(this.#o.clock() - time) >= ms;
  }
}
