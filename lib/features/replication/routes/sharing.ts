// SPDX-License-Identifier: GPL-2.0-or-later
/** One list of the servers that are shared with this one, and a way into each. */
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { parse } from "../../../wire/check.ts";
import type * as z from "../../../wire/zod.ts";
import type { Remote } from "../schema/objects.ts";
import * as sharing from "../schema/sharing.ts";
import type { LazyReplicator, Replicator } from "../server/replicator.ts";
import { judgeLoginHere, SESSIONS_PATH } from "../server/sharing/home_logins.ts";

const TOKENS_PATH = "/replication/visitors";
const TOKEN_MS = 10_000;

export function addSharingOperations(api: RouteContext, replicator: LazyReplicator): void {
  const { endpoints } = api;
  const failures = ["storage", "unavailable", "timeout"] as const;
  const common = { access: "viewer", tag: "Replication", failures } as const;

  endpoints.add(
    {
      ...common,
      id: "RemoteShareList",
      method: "get",
      path: "/remote-shares",
      summary: "List the remotes that you can look into",
      answers: { 200: { description: "With your role there. None is asked", schema: sharing.ShareList } },
    },
    async ({ exchange: { principal } }) =>
      respondJson(200, { items: (await replicator()).sharedServers.listFor(principal) }),
  );

  endpoints.add(
    {
      ...common,
      id: "RemoteOverview",
      method: "get",
      path: "/remote-overview",
      summary: "List the VMs and problems of this cluster, and of the remotes that are shared with it",
      description: "Users with a scope only get a refusal.",
      answers: { 200: { description: "This cluster comes first", schema: sharing.Overview } },
    },
    async ({ exchange: { principal }, request: { signal } }) =>
      respondJson(200, await (await replicator()).sharedServers.overview(principal, signal)),
  );

  endpoints.add(
    {
      ...common,
      id: "RemoteLogin",
      method: "post",
      path: "/remotes/{name}/login",
      summary: "Get a link that signs you in at a remote that is shared with this cluster",
      description:
        "You get the lower of your role and the one that it shares, until your login here ends. Both clusters audit that.",
      body: { schema: sharing.LoginOptions, optional: true, example: {} },
      answers: { 200: { description: "The link", schema: sharing.Login } },
      failures: [...failures, "not_found", "conflict", "unreachable"],
    },
    async ({ name, body, exchange }) =>
      respondJson(200, await (await replicator()).sharedServers.login(exchange, name, body.vm)),
  );

  endpoints.add({
    id: "RemoteVisitorTokenCreate",
    access: "peer",
    method: "post",
    path: TOKENS_PATH,
    tag: "Between hosts",
    summary: "Make the token of a remote's person, on a holder of the CA",
    body: { schema: sharing.TokenRequest },
    answers: { 200: { description: "The token", schema: sharing.VisitorToken } },
    failures: [...failures, "conflict"],
  }, async ({ body }) => respondJson(200, await (await replicator()).visitors.createToken(body)));

  endpoints.add({
    id: "RemoteVisitorSessionsCheck",
    access: "peer",
    method: "post",
    path: SESSIONS_PATH,
    tag: "Between hosts",
    summary: "Check the browser sessions at this host from which users visit a remote",
    readsOnly: true,
    body: { schema: sharing.LoginsQuestion },
    answers: { 200: { description: "What each login allows now", schema: sharing.LoginsAnswer } },
  }, async ({ body }) => {
    const { site } = await replicator();
    return respondJson(200, { verdicts: body.logins.map((login) => judgeLoginHere(api, site, login)) });
  });
}

/** Answers a remote that asks for a login link. */
export async function admitVisitor(
  { signer, hostUuid, forwarder, catchUp, loginCode, origin, clock }: RouteContext,
  { visitors }: Replicator,
  remote: Remote,
  visitor: sharing.Visitor,
): Promise<z.DataOf<typeof sharing.LoginAnswer>> {
  const token = await visitors.tokenFor(remote, visitor, async (request) => {
    const host = signer() ?? hostUuid;
    if (host === hostUuid) return await visitors.createToken(request);
    const signal = AbortSignal.timeout(TOKEN_MS);
    const answer = await forwarder.read(host, TOKENS_PATH, TOKEN_MS, signal, JSON.stringify(request));
    await catchUp();
    return parse(sharing.VisitorToken, answer, "its answer");
  });
  const link = token && loginCode(token.token, token.name);
  const known = origin().startsWith("https://") ? origin() : "";
  return { origin: known, code: link?.code, validMs: link ? Math.max(0, link.expires - clock()) : 0 };
}
