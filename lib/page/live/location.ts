// SPDX-License-Identifier: GPL-2.0-or-later
import { Observable } from "./observable.ts";

/** The URL of the tab. It has all that is needed to show the same view to somebody else. */
export const place = new Observable(new URL(location.href));

/** Marks a tab that a form has opened for a new login, also across a visit to the identity provider. */
export const SIGN_IN = "sign-in";
export const isOpenedForLogin: boolean = Boolean(
  parameter(SIGN_IN) || parameter("state") && sessionStorage[SIGN_IN],
);
/** Whether this tab shows the login, although the browser has a session. So does a link of `virtx ui`. */
export const isLoginTab = new Observable(isOpenedForLogin || location.hash.startsWith("#login="));

/** Consoles are documents of their own, because the terminal needs another security policy. */
const CONSOLE = /\/(screen|serial)$/;

/** Shows another screen. */
export function go(path: string): void {
  const url = new URL(path, location.href);
  if (CONSOLE.test(url.pathname) || CONSOLE.test(location.pathname)) return location.assign(url);
  if (url.href !== location.href) history.pushState(null, "", url);
  place.set(url);
}

/** Changes a parameter of the URL, without a step in the history. An empty one is removed. */
export function setParameter(name: string, value: string): void {
  const url = new URL(location.href);
  if (value === "") url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  history.replaceState(null, "", url);
  place.set(url);
}

/** A parameter of the URL, or an empty text. */
export function parameter(name: string): string {
  return place.value.searchParams.get(name) ?? "";
}

/** The URL of the list of VMs with a search. */
export function searchPath(search: string): string {
  return `/ui/vms?${new URLSearchParams({ q: search })}`;
}

/** Makes links between screens and the browser's back button work without loading the page again. */
export function followLinks(): void {
  addEventListener("popstate", () => place.set(new URL(location.href)));
  addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a") : null;
    const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
    if (!isPlain || !link?.getAttribute("href")?.startsWith("/ui/") || link.target !== "") return;
    event.preventDefault();
    go(link.href);
  });
}
