// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { Clock } from "../../std/clock.ts";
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

interface Session {
  readonly token: string;
  readonly user: string;
  readonly began: number;
  used: number;
}

/**
 * The sessions of browsers at this host. A browser cannot send a token with an image or a WebSocket, and
 * scripts should not keep one. So it gets a random cookie that stands for the token. Sessions are only in
 * memory, and the token decides at each request what is allowed.
 */
export class Sessions {
  /** By the hash of their cookie, so that the time of a search tells nothing of it. The oldest is first. */
  readonly #sessions = new Map<string, Session>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Begins a session for a valid token of a user. Returns the value of Set-Cookie. */
  begin(token: string, user: string): string {
    const theirs = [...this.#sessions].filter(([, session]) => session.user === user).map(([key]) => key);
    const [oldest = ""] = theirs.length >= SESSIONS_MAX_PER_USER
      ? theirs
      : this.#sessions.size >= SESSIONS_MAX
      ? this.#sessions.keys()
      : [];
    this.#sessions.delete(oldest);
    const cookie = crypto.getRandomValues(new Uint8Array(32)).toHex();
    const now = this.#clock();
    this.#sessions.set(hashOf(cookie), { token, user, began: now, used: now });
    return `${COOKIE}=${cookie}; ${ATTRIBUTES}`;
  }

  /** Ends the session of a request, if it has one. Returns the value of Set-Cookie. */
  end(request: Request): string {
    this.#sessions.delete(hashOf(cookieIn(request) ?? ""));
    return `${COOKIE}=; Max-Age=0; ${ATTRIBUTES}`;
  }

  /** The token that a cookie stands for, or undefined if its session has ended. It counts as a use. */
  tokenOf(cookie: string): string | undefined {
    const key = hashOf(cookie);
    const session = this.#sessions.get(key);
    if (session === undefined) return undefined;
    const now = this.#clock();
    if (now - session.began >= LIFE_MS || now - session.used >= IDLE_MS) {
      return void this.#sessions.delete(key);
    }
    session.used = now;
    return session.token;
  }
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

function hashOf(cookie: string): string {
  return createHash("sha256").update(cookie).digest("hex");
}
