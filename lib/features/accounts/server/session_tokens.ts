// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The token of a session is a JWT, signed by the host of the login and carrying its certificate. So every
 * host can check it without the storage, and a removed host's tokens are worthless.
 */
import { X509Certificate } from "node:crypto";
import { decodeProtectedHeader, jwtVerify, SignJWT } from "jose";
import type { AccessControl, SessionVerifier } from "../../../access/access_control.ts";
import { toUser } from "../../../access/token.ts";
import { SESSION_PREFIX, type User } from "../../../model/access/principal.ts";
import type { CurrentCredentials } from "../../../pki/current_credentials.ts";
import { type HostCertificate, readHostCertificate } from "../../../pki/host_certificate.ts";
import type { Clock } from "../../../std/clock.ts";
import { type Account, accountsIn, isLive } from "./account.ts";
import type { Session } from "./login_record.ts";

const TYPE = "virtx-session+jwt";
const REMEMBERED_MAX = 4_096;

interface Claims extends Pick<Session, "id" | "epoch" | "expires"> {
  readonly account: string;
  readonly signer: HostCertificate;
}

export interface SessionTokensOptions {
  readonly access: Pick<AccessControl, "list" | "learnHolders">;
  readonly credentials: CurrentCredentials;
  readonly clock: Clock;
}

export class SessionTokens implements SessionVerifier {
  readonly #o: SessionTokensOptions;
  /** The tokens with a good signature, by their text, the oldest first. */
  readonly #verified = new Map<string, Claims>();

  constructor(options: SessionTokensOptions) {
    this.#o = options;
  }

  async issue(account: Account, { id, epoch, expires }: Session): Promise<string> {
    const { certificate, privateSigningKey } = this.#o.credentials.current;
    const x5c = [new X509Certificate(certificate).raw.toString("base64")];
    const jwt = await new SignJWT({ epoch })
      .setProtectedHeader({ alg: "EdDSA", typ: TYPE, x5c })
      .setSubject(account.id)
      .setJti(id)
      .setExpirationTime(Math.floor(expires / 1_000))
      .sign(privateSigningKey);
    return SESSION_PREFIX + jwt;
  }

  /** The account decides at each request what its user may do, and whether the session has ended. */
  userOf(text: string): User | undefined {
    const { access, credentials, clock } = this.#o;
    const claims = this.#verified.get(text);
    if (claims === undefined || credentials.isRevoked(claims.signer)) return undefined;
    const account = accountsIn(access.list.current).find(({ id }) => id === claims.account);
    if (!account || !isLive(account, claims, clock())) return undefined;
    const user = toUser(account);
    const { id: session, expires, signer: { host, issued } } = claims;
    return { ...user, session, login: { ...user.login, session, expires, signer: { host, issued } } };
  }

  async learn(text: string): Promise<void> {
    if (!this.#verified.has(text)) {
      const claims = await this.#verify(text.slice(SESSION_PREFIX.length)).catch(() => undefined);
      if (claims === undefined) return;
      const [oldest = ""] = this.#verified.keys();
      if (this.#verified.size >= REMEMBERED_MAX) this.#verified.delete(oldest);
      this.#verified.set(text, claims);
    }
    // The person may have enrolled at another host a moment ago.
    if (this.userOf(text) === undefined) await this.#o.access.learnHolders();
  }

  /** Undefined if no host of this cluster has signed it. @throws the errors of the parsers, and of jose */
  async #verify(jwt: string): Promise<Claims | undefined> {
    const { credentials, clock } = this.#o;
    const [der = ""] = decodeProtectedHeader(jwt).x5c ?? [];
    const certificate = new X509Certificate(Buffer.from(der, "base64"));
    if (!credentials.authorities.vouchFor(certificate, clock())) return undefined;
    const signer = readHostCertificate(certificate.toString());
    if (signer.cluster !== credentials.current.cluster) return undefined;
    const { payload: { sub = "", jti = "", exp = 0, epoch } } = await jwtVerify(jwt, signer.signingKey, {
      algorithms: ["EdDSA"],
      typ: TYPE,
      requiredClaims: ["sub", "jti", "exp", "epoch"],
      currentDate: new Date(clock()),
    });
    return { account: sub, id: jti, epoch: String(epoch), expires: exp * 1_000, signer };
  }
}
