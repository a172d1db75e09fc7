// SPDX-License-Identifier: GPL-2.0-or-later
import { ask, request } from "./api.ts";
import { place } from "./location.ts";
import { announceLogin } from "./login_tab.ts";
import { reconnect } from "./store.ts";

const ATTEMPT = "login";

/** Goes on when a request has begun a session. */
async function enter(begun: Promise<unknown>): Promise<void> {
  await begun;
  await request("GET /whoami").catch(() => {
    throw new Error("The browser has not kept the session. It needs https, and cookies.");
  });
  reconnect();
  announceLogin();
}

export function enterWithToken(token: string): Promise<void> {
  return enter(request("POST /session", { headers: { authorization: `Bearer ${token}` } }));
}

export async function leaveForProvider(): Promise<void> {
  const { url, ...attempt } = await ask("POST /session/authorize");
  sessionStorage.setItem(ATTEMPT, JSON.stringify({ ...attempt, from: location.href }));
  location.assign(url);
}

/** Signs in with a login link or the provider's answer, if the URL has one, and removes it from there. */
export function arrive(): Promise<void> | undefined {
  const { hash, search, searchParams } = place.value, [, code] = /^#login=(\w+)/.exec(hash) ?? [];
  const stored = searchParams.has("state") && sessionStorage.getItem(ATTEMPT);
  if (!code && !stored) return undefined;
  sessionStorage.removeItem(ATTEMPT);
  history.replaceState(null, "", location.pathname);
  place.set(new URL(location.href));
  if (code) return enter(request("POST /session/redeem", { body: { code } }));
  const { from, ...attempt } = JSON.parse(stored || "{}");
  // A console is a document of its own, so the first URL is loaded again.
  return enter(request("POST /session/callback", { body: { ...attempt, query: search } }))
    .then(() => void (from !== location.href && location.replace(from)));
}
