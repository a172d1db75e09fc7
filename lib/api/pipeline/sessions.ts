// SPDX-License-Identifier: GPL-2.0-or-later
import type { Credential } from "../../access/oidc/code_flow.ts";
import { seal, type Session, SessionStore, unseal } from "../../access/session_store.ts";
import { idOfToken } from "../../access/token.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { sha256 } from "../../std/sha256.ts";
import { isFromOwnPage } from "./browser_guard.ts";

/** With this prefix, browsers take the cookie only by TLS, and only from this very host (RFC 6265bis). */
const COOKIE = "__Host-virtx";
const IN_HEADER = new RegExp(`(?:^|; *)${COOKIE}=([^;]*)`);
const ATTRIBUTES = "Path=/; Secure; HttpOnly; SameSite=Strict";

/** How long a session lasts at most, and how long without a request or an open stream. */
const LIFE_MS = 12 * 3_600_000;
const IDLE_MS = 3_600_000;
/** The most sessions of one user, and of all. A further one ends the oldest. */
const SESSIONS_MAX_PER_USER = 16;
const SESSIONS_MAX = 4_096;
/** How exactly the last use of a session is stored. */
const SAVE_USE_MS = 300_000;
/** The least time between two renewals of a session. During an outage, the login screen has to load. */
const RENEW_MS = 2_000, OUTAGE_MS = 30_000;
const LINK_MS = 300_000;

/**
 * The sessions of browsers at this host. A browser cannot send a token with an image or a WebSocket, and
 * scripts should not keep one. So it gets a random cookie that stands for the token. The token decides at
 * each request what is allowed.
 */
export class Sessions {
  readonly #sessions: SessionStore;
  /** By the hashes of their codes. They end with the process, so that none can work twice. */
  readonly #links = new Map<
    string,
    { readonly user: string; readonly credential: Credential; readonly expires: number }
  >();
  readonly #clock: Clock;
  readonly #requiresSecondFactor: () => boolean;

  constructor(clock: Clock, store = new SessionStore(), requiresSecondFactor = (): boolean => false) {
    this.#clock = clock;
    this.#sessions = store;
    this.#requiresSecondFactor = requiresSecondFactor;
  }

  /** Whether a browser may use a credential. The provider of an ID token asks for its own second factor. */
  admits({ token, isFromHost = false }: Credential): boolean {
    return isFromHost || !this.#requiresSecondFactor() || idOfToken(token) === undefined;
  }

  /** Begins a session for a valid token of a user. Returns the value of Set-Cookie. */
  async begin(credential: Credential, user: string): Promise<string> {
    for (const [key, session] of this.#sessions) if (this.#hasEnded(session)) this.#sessions.delete(key);
    const now = this.#clock(), cookie = newSecret(this.#sessions, user);
    this.#sessions.set(sha256(cookie), { user, began: now, used: now, sealed: seal(credential, cookie) });
    await this.#sessions.save();
    return `${COOKIE}=${cookie}; ${ATTRIBUTES}`;
  }

  /** Ends the session of a request, if it has one. Returns the value of Set-Cookie. */
  async end(request: Request): Promise<string> {
    if (this.#sessions.delete(sha256(cookieIn(request) ?? ""))) await this.#sessions.save();
    return `${COOKIE}=; Max-Age=0; ${ATTRIBUTES}`;
  }

  /** The token that a cookie stands for, or undefined if its session has ended. It counts as a use. */
  tokenOf(cookie: string): string | undefined {
    const key = sha256(cookie), session = this.#sessions.get(key);
    if (session === undefined || this.#hasEnded(session)) return void this.#sessions.delete(key);
    const now = this.#clock(), isDue = session.used < now - now % SAVE_USE_MS;
    session.used = now;
    if (isDue) inBackground(this.#sessions.save());
    const credential = session.credential ??= unseal(session.sealed, cookie);
    return credential && this.admits(credential) ? credential.token : undefined;
  }

  /** When the browser of a request has signed in. Undefined if the request does not come by a session. */
  beganAt(request: Request): number | undefined {
    const key = sessionKeyOf(request);
    // The session may have ended while the body arrived.
    return key === undefined ? undefined : this.#sessions.get(key)?.began ?? 0;
  }

  /**
   * Looks at a session without using it. Undefined if it has ended. Its token is unknown until the browser
   * has sent a request to this process.
   * @param key see {@link sessionKeyOf}
   */
  peek(key: string): { readonly token: string | undefined } | undefined {
    const session = this.#sessions.get(key);
    if (session === undefined || this.#hasEnded(session)) return undefined;
    const { credential } = session;
    return credential === undefined || this.admits(credential) ? { token: credential?.token } : undefined;
  }

  /** Replaces an ID token. Requests share one attempt, because a refresh token may work only once. */
  async renew(cookie: string, next: (old: Credential) => Promise<Credential | undefined>): Promise<void> {
    const key = sha256(cookie), session = this.#sessions.get(key), old = session?.credential;
    if (!session || !old?.renewal) return;
    if (session.renewal && this.#clock() < session.renewal.retryAt) return await session.renewal.done;
    const done = next(old).then(async (credential) => {
      if (credential) session.sealed = seal(credential, cookie);
      else this.#sessions.delete(key);
      if (credential !== old) await this.#sessions.save();
      session.credential = credential; // only now would it survive a crash
      renewal.retryAt = this.#clock() + (credential === old ? OUTAGE_MS : RENEW_MS);
    });
    const renewal: NonNullable<Session["renewal"]> = session.renewal = { done, retryAt: Infinity };
    await done;
  }

  /** Makes a code that {@link redeem} exchanges for the token, once. */
  link(credential: Credential, user: string): { readonly code: string; readonly expires: number } {
    const code = newSecret(this.#links, user), expires = this.#clock() + LINK_MS;
    this.#links.set(sha256(code), { user, credential, expires });
    return { code, expires };
  }

  redeem(code: string): Credential | undefined {
    const link = this.#links.get(sha256(code));
    this.#links.delete(sha256(code));
    return link && this.#clock() < link.expires ? link.credential : undefined;
  }

  #hasEnded({ began, used }: Session): boolean {
    return this.#clock() >= Math.min(began + LIFE_MS, used + IDLE_MS);
  }
}

/** A new cookie or code. It displaces the oldest if there are too many. */
function newSecret(all: Map<string, { readonly user: string }>, user: string): string {
  const theirs = [...all].filter(([, one]) => one.user === user).map(([key]) => key);
  const [oldest = ""] = theirs.length >= SESSIONS_MAX_PER_USER
    ? theirs
    : all.size >= SESSIONS_MAX
    ? all.keys()
    : [];
  all.delete(oldest);
  return crypto.getRandomValues(new Uint8Array(32)).toHex();
}

/**
 * The session cookie that counts for a request. Browsers also send it for pages at other ports and in sibling
 * domains, for which it does not count. Neither does it beside a token.
 */
export function cookieIn(request: Request): string | undefined {
  const { headers } = request;
  if (headers.get("authorization") !== null) return undefined;
  const cookie = IN_HEADER.exec(headers.get("cookie") ?? "")?.[1];
  return cookie !== undefined && isFromOwnPage(request) ? cookie : undefined;
}

/** Names the browser session of a request, without giving access to it. */
export function sessionKeyOf(request: Request): string | undefined {
  const cookie = cookieIn(request);
  return cookie === undefined ? undefined : sha256(cookie);
}
