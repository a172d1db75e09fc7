// SPDX-License-Identifier: GPL-2.0-or-later
import type { CodeFlow, Credential } from "../../../access/oidc/code_flow.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { LOCAL_USER } from "../../../model/access/principal.ts";
import { VirtxError } from "../../../model/error.ts";
import { text, timestamp } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { tokenIn } from "../../pipeline/authentication.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Exchange } from "../../pipeline/exchange.ts";
import type { ApiPorts } from "../../pipeline/feature_ports.ts";
import type { Sessions } from "../../pipeline/sessions.ts";
import { type AccessUseCases, requireSecured } from "./tokens.ts";

const secret = (what: string) => text(what).min(1).max(128);
const ATTEMPT = {
  state: secret("Its state"),
  nonce: secret("Its nonce"),
  verifier: secret("Its PKCE verifier"),
};
const AttemptSchema = z.object({ url: text("Where the browser goes next"), ...ATTEMPT }).openapi(
  "LoginAttempt",
);
const CallbackSchema = z.strictObject({ query: text("The query of the redirect").max(8_192), ...ATTEMPT })
  .openapi("LoginCallback");
const LinkSchema = z.object({
  origin: text("Where this host serves the web UI, or empty"),
  code: text("The link is ORIGIN/ui/#login=CODE"),
  expires: timestamp("When the link expires"),
}).openapi("LoginLink");

/** Operations with which a browser signs in and out. */
export function addSessionOperations(
  endpoints: Endpoints,
  o: {
    readonly sessions: Sessions;
    readonly access: AccessUseCases | undefined;
    readonly origin: (() => string) | undefined;
    readonly signOut: ApiPorts["signOut"];
  },
): void {
  const access = (): AccessUseCases => requireSecured(o.access, "begin a session");
  /** A session must not begin another one, or it would never end. */
  const bearer = ({ headers }: Request): { token: string; name: string } => {
    const token = tokenIn(headers) ?? "", user = access().userOf(token);
    if (user === undefined) throw invalidRequest([{ field: "Authorization", message: "must have a token" }]);
    return { token, name: user.name };
  };
  const admitted = (credential: Credential): Credential => {
    if (o.sessions.admits(credential)) return credential;
    throw new VirtxError(
      "denied",
      "This cluster requires a second factor, so a browser cannot use an API token; sign in with an account",
    );
  };
  const admit = async (credential: Credential, exchange: Exchange, refusal: string): Promise<Response> => {
    await access().learn(credential.token);
    const user = access().userOf(credential.token);
    if (user === undefined) throw new VirtxError("unauthenticated", refusal);
    exchange.target = user.name;
    return withCookie(await o.sessions.begin(admitted(credential), user.name));
  };
  const codeFlow = async (): Promise<CodeFlow> => {
    const flow = await o.access?.logins.codeFlow();
    if (flow === undefined) throw new VirtxError("not_found", "The cluster has no identity provider");
    return flow;
  };
  const signingIn = {
    access: "public",
    method: "post",
    tag: "Tokens",
    answers: { 204: { description: "The session has begun", headers: { "Set-Cookie": "Its cookie" } } },
    failures: ["unauthenticated", "not_found", "unimplemented", "unreachable", "timeout"],
  } as const;

  endpoints.add({
    id: "SessionBegin",
    access: "viewer",
    method: "post",
    path: "/session",
    tag: "Tokens",
    summary: "Start a browser session",
    description:
      "The browser gets a cookie that stands for the token of this request. It counts only at this host, and " +
      "only for pages of this host. The session ends with the token, after 12 hours, and after " +
      "an hour without use. It can grant access only in its first five minutes.",
    isFiltered: true,
    answers: { 204: { description: "The session has begun", headers: { "Set-Cookie": "Its cookie" } } },
    failures: ["unimplemented"],
  }, async ({ request }) => {
    const { token, name } = bearer(request);
    return withCookie(await o.sessions.begin(admitted({ token }), name));
  });

  endpoints.add({
    id: "SessionEnd",
    access: "public",
    method: "delete",
    path: "/session",
    tag: "Tokens",
    summary: "End the session of a browser",
    description:
      "Its event streams and consoles end within a second. An API token stays valid, but a login to an " +
      "account ends at all hosts.",
    readsOnly: true, // otherwise strangers could fill the audit trail
    answers: { 204: { description: "The browser has no session any more" } },
  }, async ({ request, exchange }) => {
    const cookie = await o.sessions.end(request);
    return addWarning(withCookie(cookie), await o.signOut?.(exchange));
  });

  endpoints.add({
    ...signingIn,
    id: "SessionLink",
    access: "viewer",
    path: "/session/link",
    summary: "Create a one-time login link for the token of this request",
    isFiltered: true,
    answers: { 200: { description: "It works at this host, for five minutes", schema: LinkSchema } },
  }, ({ request, exchange }) => {
    const { token, name } = bearer(request);
    const credential = admitted({ token, isFromHost: exchange.connection.principal === LOCAL_USER });
    return respondJson(200, { origin: o.origin?.() ?? "", ...o.sessions.link(credential, name) });
  });

  endpoints.add(
    {
      ...signingIn,
      id: "SessionRedeem",
      path: "/session/redeem",
      summary: "Start a browser session with a login link",
      body: {
        schema: z.strictObject({ code: secret("From SessionLink") }).openapi("LoginCode"),
        example: { code: "1f2e" },
      },
    },
    ({ body, exchange }) =>
      admit(
        o.sessions.redeem(body.code) ?? { token: "" },
        exchange,
        "This link was used or has expired; virtx ui prints a new one",
      ),
  );

  endpoints.add({
    ...signingIn,
    id: "SessionAuthorize",
    path: "/session/authorize",
    summary: "Begin a login at the identity provider",
    readsOnly: true,
    answers: { 200: { description: "The browser keeps it for SessionCallback", schema: AttemptSchema } },
  }, async ({ request }) => respondJson(200, await (await codeFlow()).begin(redirectUri(request))));

  endpoints.add({
    ...signingIn,
    id: "SessionCallback",
    path: "/session/callback",
    summary: "Start a browser session with the answer of the identity provider",
    body: {
      schema: CallbackSchema,
      example: { query: "code=c&state=s", state: "s", nonce: "n", verifier: "v" },
    },
  }, async ({ request, body, exchange }) => {
    const credential = await (await codeFlow()).finish(redirectUri(request), body.query, body);
    return await admit(
      credential,
      exchange,
      "Your account has no access to this cluster; the host's log says why",
    );
  });
}

/** The provider only accepts those that are registered there. */
function redirectUri({ url }: Request): string {
  return `https://${new URL(url).host}/ui/`;
}

function withCookie(cookie: string): Response {
  const response = respondEmpty(204);
  response.headers.set("set-cookie", cookie);
  return response;
}
