// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A new login for a form that needs one. It takes place in another tab, which shares the session's cookie.
 * So the form keeps its entries, also while single sign-on leaves the page.
 */
import { Observable } from "./observable.ts";

export const LOGIN_TAB_PATH = "/ui/?sign-in";
/** Names the channel between the tabs, and the mark that outlasts a visit to the identity provider. */
const KEY = "sign-in-again";

/** Whether this tab shows the login, although the browser has a session. */
export const isLoginTab = new Observable(false);
/** Counts the logins in other tabs. */
export const loginsElsewhere = new Observable(0);

let channel: BroadcastChannel | undefined;
let isOpenedByForm = false;

export function followLogins(): void {
  const query = new URLSearchParams(location.search);
  if (query.has("sign-in")) {
    sessionStorage.setItem(KEY, "yes");
    history.replaceState(null, "", location.pathname);
  }
  isOpenedByForm = query.has("sign-in") || (query.has("state") && sessionStorage.getItem(KEY) !== null);
  // A link of `virtx ui` is a new login too.
  isLoginTab.set(isOpenedByForm || location.hash.startsWith("#login="));
  channel = new BroadcastChannel(KEY);
  channel.onmessage = () => loginsElsewhere.set(loginsElsewhere.value + 1);
}

/** Tells the other tabs of a login, and closes this one if it was opened for that. */
export function announceLogin(): void {
  channel?.postMessage(undefined);
  isLoginTab.set(false);
  if (!isOpenedByForm) return;
  isOpenedByForm = false;
  sessionStorage.removeItem(KEY);
  close();
}
