// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../http/body.ts";
import { respondEmpty } from "../../http/respond.ts";
import { nameOf } from "../../model/principal.ts";
import { tokenIn } from "../pipeline/authentication.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import type { Sessions } from "../pipeline/sessions.ts";
import { type AccessUseCases, requireSecured } from "./tokens.ts";

/** Operations with which a browser signs in and out. */
export function addSessionOperations(
  endpoints: Endpoints,
  o: { readonly sessions: Sessions; readonly access: AccessUseCases | undefined },
): void {
  endpoints.add({
    id: "SessionBegin",
    access: "viewer",
    method: "post",
    path: "/session",
    tag: "Tokens",
    summary: "Start a browser session",
    description:
      "The browser gets a cookie that stands for the token of this request. It counts only at this host, and " +
      "only for pages of this host. The session ends with the token, with virtxd, after 12 hours, and after " +
      "an hour without use.",
    isFiltered: true,
    answers: { 204: { description: "The session has begun", headers: { "Set-Cookie": "Its cookie" } } },
    failures: ["unimplemented"],
  }, ({ request }) => {
    const access = requireSecured(o.access, "begin a session");
    // A session must not begin another one, or it would never end.
    const token = tokenIn(request.headers) ?? "";
    const user = access.userOf(token);
    if (user === undefined) throw invalidRequest([{ field: "Authorization", message: "must have a token" }]);
    return withCookie(o.sessions.begin(token, nameOf(user)));
  });

  endpoints.add({
    id: "SessionEnd",
    access: "public",
    method: "delete",
    path: "/session",
    tag: "Tokens",
    summary: "End the session of a browser",
    description: "Its event streams and consoles end within a second. The token stays valid.",
    readsOnly: true, // otherwise strangers could fill the audit trail
    answers: { 204: { description: "The browser has no session any more" } },
  }, ({ request }) => withCookie(o.sessions.end(request)));
}

function withCookie(cookie: string): Response {
  const response = respondEmpty(204);
  response.headers.set("set-cookie", cookie);
  return response;
}
