// SPDX-License-Identifier: GPL-2.0-or-later
import type { People } from "../../access/oidc/people.ts";
import { HEADERS } from "../../http/headers.ts";
import type { User } from "../../model/access/principal.ts";
import { parseUser } from "../../wire/principal.ts";
import type { Connection, Sender } from "./exchange.ts";
import { cookieIn, type Sessions } from "./sessions.ts";

/** Knows the tokens of the cluster. */
export interface TokenVerifier {
  /** Returns the user of a token, or undefined if the token is unknown, expired or revoked. */
  userOf(token: string): User | undefined;
  /** Whether what was opened with a token, which was valid then, stays open. */
  keepsOpen(token: string): boolean;
  /** Finds out whether another host has just made an unknown token. Undefined if there is no need to wait. */
  learn(token: string): Promise<void> | undefined;
  /** Returns the user of the client certificate with this fingerprint, or undefined if there is none now. */
  holderOf(fingerprint: string): User | undefined;
  /** Finds out whether another host has just registered a client certificate. */
  learnHolders(): Promise<void>;
  readonly logins: Pick<People, "renew">;
}

/** RFC 6750 §2.1. The scheme is case-insensitive (RFC 9110 §11.1). */
const BEARER = /^bearer +([!-~]+)$/i;

/**
 * Finds out who sends a request: by its connection, by the bearer token in its header, by the cookie of a
 * session, or by the client's certificate. Another host may name the user for whom it forwards a request.
 */
export class Authentication {
  readonly #tokens: TokenVerifier | undefined;
  readonly #sessions: Sessions | undefined;

  /** @param tokens undefined if the cluster is not secured */
  constructor(tokens: TokenVerifier | undefined, sessions?: Sessions) {
    this.#tokens = tokens;
    this.#sessions = sessions;
  }

  /**
   * For a request whose sender {@link identify} does not know. Returns what to wait for before it is asked
   * again, or undefined if that is of no use.
   */
  learn(request: Request, connection: Connection): Promise<void> | undefined {
    if (certificateFor(request, connection) !== undefined) return this.#tokens?.learnHolders();
    const token = this.#tokenOf(request), cookie = cookieIn(request), tokens = this.#tokens;
    if (token === undefined || tokens === undefined) return undefined;
    if (cookie === undefined) return tokens.learn(token);
    return Promise.resolve(tokens.learn(token)).then(async () => {
      if (!tokens.userOf(token)) await this.#sessions?.renew(cookie, (old) => tokens.logins.renew(old));
    });
  }

  identify(request: Request, connection: Connection): Sender {
    const { principal } = connection;
    if (principal === undefined) return { principal: this.#userOf(request, connection), fromHost: false };
    if (principal.kind === "user") return { principal, fromHost: this.#tokens === undefined };
    const user = request.headers.get(HEADERS.principal);
    return { principal: user === null ? principal : parseUser(user), fromHost: true };
  }

  /**
   * Closes the connection of an open request when its token is no longer valid. For answers without an end.
   */
  hangUpIfRevoked(request: Request, connection: Connection): void {
    const { principal, held } = connection;
    if (principal !== undefined) return;
    const certificate = certificateFor(request, connection);
    if (certificate !== undefined) {
      // The certificate may be registered again at once, with fewer rights.
      const holder = () => JSON.stringify(this.#tokens?.holderOf(certificate) ?? null);
      const opener = holder();
      return held?.hangUpUnless(certificate + opener, () => opener !== "null" && holder() === opener);
    }
    // Headers are not available after an upgrade to a WebSocket.
    const [token, cookie] = [tokenIn(request.headers), cookieIn(request)];
    // A user of the identity provider can get fewer rights, and keep the token or the session.
    const opener = JSON.stringify(this.#userOf(request, connection));
    const keepsOpen = (token: string | undefined) =>
      token !== undefined && !!this.#tokens?.keepsOpen(token) &&
      (JSON.stringify(this.#tokens.userOf(token)) ?? opener) === opener;
    if (token !== undefined) held?.hangUpUnless(token + opener, () => keepsOpen(token));
    if (cookie !== undefined) {
      held?.hangUpUnless(cookie + opener, () => keepsOpen(this.#sessions?.tokenOf(cookie)));
    }
  }

  #userOf(request: Request, connection: Connection): User | undefined {
    const certificate = certificateFor(request, connection);
    if (certificate !== undefined) return this.#tokens?.holderOf(certificate);
    const token = this.#tokenOf(request);
    return token === undefined ? undefined : this.#tokens?.userOf(token);
  }

  #tokenOf(request: Request): string | undefined {
    const token = tokenIn(request.headers);
    const cookie = token === undefined ? cookieIn(request) : undefined;
    return cookie === undefined ? token : this.#sessions?.tokenOf(cookie);
  }
}

/**
 * The client certificate that counts for a request. A request that brings credentials is judged by these
 * alone, also if they are not valid: a proxy must not lend its certificate to a token that was revoked.
 */
function certificateFor(request: Request, { certificate }: Connection): string | undefined {
  if (certificate === undefined) return undefined;
  return request.headers.has("authorization") || cookieIn(request) !== undefined ? undefined : certificate;
}

/** The bearer token of a request. */
export function tokenIn(headers: Headers): string | undefined {
  return BEARER.exec(headers.get("authorization") ?? "")?.[1];
}
