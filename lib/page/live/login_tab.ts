// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A new login for a form that needs one. It takes place in another tab, which shares the session's cookie.
 * So the form keeps its entries, also while single sign-on leaves the page.
 */
import { isLoginTab, isOpenedForLogin, setParameter, SIGN_IN } from "./location.ts";
import { Observable } from "./observable.ts";

export const LOGIN_TAB_PATH = `/ui/?${SIGN_IN}=again`;

/** Counts the logins in other tabs. */
export const loginsElsewhere = new Observable(0);

const channel = new BroadcastChannel(SIGN_IN);
channel.onmessage = () => loginsElsewhere.set(loginsElsewhere.value + 1);
if (isOpenedForLogin) sessionStorage.setItem(SIGN_IN, "yes");

/** Tells the other tabs of a login, and closes this one if it was opened for that. */
export function announceLogin(): void {
  channel.postMessage(undefined);
  isLoginTab.set(false);
  if (sessionStorage.getItem(SIGN_IN) === null) return;
  sessionStorage.removeItem(SIGN_IN);
  setParameter(SIGN_IN, ""); // the browser may refuse to close it
  close();
}
