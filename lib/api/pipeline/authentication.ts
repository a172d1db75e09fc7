// SPDX-License-Identifier: GPL-2.0-or-later
import type { People } from "../../access/oidc/people.ts";
import { HEADERS } from "../../http/headers.ts";
import type { User } from "../../model/access/principal.ts";
import { parseLogin, parseUser, scopeDigest } from "../../wire/principal.ts";
import type { Connection, Exchange, Sender } from "./exchange.ts";
import { cookieIn, type Sessions } from "./sessions.ts";

/** Knows the tokens of the cluster. */
export interface TokenVerifier {
  /** Returns the user of a token, or undefined if the token is unknown, expired or revoked. */
  userOf(token: string): User | undefined;
  /** Returns a user with the rights that it has now, or undefined if its login has ended. */
  currentUser(user: User): User | undefined;
  readonly list: { readonly current: { readonly number: number } };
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
 * session, or by the client's certificate. Another host may name the user for whom it forwards a request,
 * whose login is then checked here as well.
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
   * Returns what to wait for before {@link identify} is asked again, or undefined if that is of no use. It
   * may help if the sender is unknown, or if the forwarding host has a newer list.
   */
  learn(request: Request, connection: Connection, sender: Sender): Promise<void> | undefined {
    const { principal, forwarded, listNumber = 0 } = sender;
    if (forwarded) return listNumber < forwarded.list ? this.#tokens?.learnHolders() : undefined;
    if (principal !== undefined) return undefined;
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
    const listNumber = this.#tokens?.list.current.number;
    if (principal === undefined) {
      return { principal: this.#userOf(request, connection), fromHost: false, listNumber };
    }
    if (principal.kind === "user") return { principal, fromHost: this.#tokens === undefined, listNumber };
    const user = request.headers.get(HEADERS.principal);
    if (user === null) return { principal, fromHost: true };
    return { ...this.#forwardedSender(parseUser(user), request.headers.get(HEADERS.login)), listNumber };
  }

  #forwardedSender(named: User | undefined, header: string | null): Sender {
    if (named === undefined || header === null) return { principal: named, fromHost: true };
    const forwarded = parseLogin(header);
    const user = forwarded && this.current({ ...named, login: forwarded.login }, forwarded.list);
    // The forwarding host has enforced the scope and counted the quota, unless it knew another scope.
    const isConfined = user?.scope !== undefined && scopeDigest(user.scope) === forwarded?.scope;
    const principal = isConfined ? { ...user, scope: undefined, team: undefined, group: undefined } : user;
    return { principal, fromHost: true, forwarded };
  }

  /**
   * Returns a user with the rights that it has now, or undefined if its login has ended.
   * @param checkedBy the number of the list by which another host has checked it. The newer list decides
   */
  current(user: User, checkedBy = 0): User | undefined {
    const tokens = this.#tokens;
    return tokens === undefined || tokens.list.current.number < checkedBy ? user : tokens.currentUser(user);
  }

  /** Returns a function that tells who the user of a stream is now, or undefined if its login has ended. */
  follow(
    opener: User,
    { request, forwarded }: Pick<Exchange, "request" | "forwarded">,
  ): () => User | undefined {
    // Headers are not available after an upgrade to a WebSocket.
    const cookie = cookieIn(request);
    const bearer = tokenIn(request.headers);
    const presented = (): string | undefined =>
      cookie === undefined ? bearer : this.#sessions?.tokenOf(cookie);
    let last = { user: opener, token: presented() };
    if (forwarded || last.token === undefined) return () => this.current(opener, forwarded?.list);
    return () => {
      const token = presented();
      const user = token === undefined ? undefined : this.#tokens?.userOf(token);
      if (user !== undefined) last = { user, token };
      // ID tokens often expire after minutes, while somebody still uses a console.
      return user ?? (last.user.login?.sso && token === last.token ? this.current(last.user) : undefined);
    };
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
