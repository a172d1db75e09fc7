// SPDX-License-Identifier: GPL-2.0-or-later
/** Reports the credentials that are about to expire, and that nothing renews by itself. */
import type { AccessControl } from "../../../access/access_control.ts";
import type { StoredToken } from "../../../access/signed_list.ts";
import type { Fault, Health } from "../../../diagnostics/health.ts";
import { EXPIRY_NOTICE_MS, latestExpiryOf, noticeMsOf } from "../../../model/access/token_expiry.ts";
import { homeOf } from "../../../model/access/visitor.ts";
import { type Message, msg, safe } from "../../../model/message.ts";
import { expiryOf, type Trusted, TrustExpiry } from "../../../pki/trust_expiry.ts";
import { replacePrivateFile } from "../../../posix/private_file.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import { type Clock, dayOf } from "../../../std/clock.ts";
import { parseIfJson } from "../../../std/json.ts";
import * as z from "../../../wire/zod.ts";
import { DAY_S, type NotifyTarget } from "../schema/targets.ts";

const DAY_MS = 1_000 * DAY_S;
/** A token is in use if it was used within this time, so that a quarterly script counts. */
const IN_USE_MS = 100 * DAY_MS;
/** An expired token stays listed for a while. Otherwise its expiry would be notified as good news. */
const EXPIRED_MS = 30 * DAY_MS;
const UsesSchema = z.record(z.string(), z.number());

interface ExpiryOptions {
  readonly access: Pick<AccessControl, "list" | "takeUsedTokens"> | undefined;
  /** Where this host records when it last accepted each token. */
  readonly file: string;
  /** The file with the CAs of client certificates. */
  readonly clientCa: string | null;
  readonly targets: () => readonly NotifyTarget[];
  readonly health: Health;
  readonly clock: Clock;
}

export class Expiry {
  readonly #o: ExpiryOptions;
  /** By the ID of the token, to within a day. */
  #uses: Map<string, number> | undefined;
  #hasUnsavedUses = false;
  #reported: ReadonlySet<string> = new Set();
  readonly #certificates: TrustExpiry;
  #clientCa: string | undefined;

  constructor(options: ExpiryOptions) {
    this.#o = options;
    this.#certificates = new TrustExpiry(options.health, options.clock);
  }

  async review(): Promise<void> {
    const { health } = this.#o;
    this.#certificates.review(await this.#trusted());
    const faults = new Map(await this.#tokenFaults());
    for (const key of this.#reported) if (!faults.has(key)) health.clear(key);
    for (const [key, fault] of faults) health.report(key, fault);
    this.#reported = new Set(faults.keys());
    await this.saveUses();
  }

  async saveUses(): Promise<void> {
    const uses = await this.#currentUses();
    if (!this.#hasUnsavedUses) return;
    await replacePrivateFile(this.#o.file, JSON.stringify(Object.fromEntries(uses)));
    this.#hasUnsavedUses = false;
  }

  get #lastingTokens(): readonly StoredToken[] {
    return (this.#o.access?.list.current.tokens ?? [])
      .filter((token) => !token.account && homeOf(token) === undefined && noticeMsOf(token) !== undefined);
  }

  async #currentUses(): Promise<ReadonlyMap<string, number>> {
    const { access, file, clock } = this.#o;
    const ids = new Set(this.#lastingTokens.map(({ id }) => id));
    const used = ids.intersection(access?.takeUsedTokens() ?? new Set());
    if (ids.size === 0) return new Map();
    this.#uses ??= new Map(
      Object.entries(
        UsesSchema.safeParse(parseIfJson(await readIfAny(file).catch(() => "") ?? "")).data ?? {},
      ),
    );
    for (const id of this.#uses.keys()) if (!ids.has(id)) this.#uses.delete(id);
    for (const id of used) {
      if (Math.abs(clock() - (this.#uses.get(id) ?? 0)) < DAY_MS) continue;
      this.#uses.set(id, clock());
      this.#hasUnsavedUses = true;
    }
    return this.#uses;
  }

  async #tokenFaults(): Promise<(readonly [string, Fault])[]> {
    const uses = await this.#currentUses();
    const now = this.#o.clock();
    return this.#lastingTokens.flatMap((token) => {
      const { id, name, expires } = token;
      const isInUse = now - (uses.get(id) ?? -Infinity) < IN_USE_MS;
      if (!isInUse || expires - now > (noticeMsOf(token) ?? 0) || now - expires > EXPIRED_MS) return [];
      const fault: Fault = {
        code: "token_expiring",
        subject: `object:tokens/${name}`,
        ...expiryOf(msg`token "${name}"`, expires, now),
        remedy: remedyFor(token, now),
      };
      return [[`expiry of tokens/${name}`, fault] as const];
    });
  }

  async #trusted(): Promise<readonly Trusted[]> {
    const { clientCa, targets } = this.#o;
    // The daemon reads it only at its start, too.
    this.#clientCa ??= clientCa === null ? "" : await readIfAny(clientCa).catch(() => "") ?? "";
    return [
      {
        key: "client-ca",
        pem: this.#clientCa,
        what: msg`the CA of client certificates`,
        remedy: msg`Replace the file of client-ca on the host, and restart virtxd`,
      },
      ...targets().map(({ name, ca = "" }) => ({
        key: `notify/${name}`,
        pem: ca,
        what: msg`the certificate that notification target "${name}" trusts`,
        subject: `object:notify/${name}` as const,
      })),
    ];
  }
}

/** An extension only helps if it ends the warning. */
function remedyFor(token: StoredToken, now: number): Message {
  if (now >= token.expires) return msg`Make a new one of that name with [virtx token create]`;
  const latest = latestExpiryOf(token);
  return latest - token.expires > EXPIRY_NOTICE_MS
    ? msg`It can last until ${safe(dayOf(latest))}. Extend it with [virtx token update], or revoke it`
    : msg`It cannot last much longer. Make its successor with [virtx token create], and then revoke this one`;
}
