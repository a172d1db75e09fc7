// SPDX-License-Identifier: GPL-2.0-or-later
import type { Exchange } from "../../../api/pipeline/exchange.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { ANYONE, nameOf } from "../../../model/access/principal.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { type Message, msg } from "../../../model/message.ts";
import { awaitedLater } from "../../../std/background.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import {
  AuthenticatorChangeSchema,
  EnrolmentOfferSchema,
  FactorsSchema,
  OwnAccountSchema,
  PasswordChangeSchema,
  RecoveryCodesSchema,
} from "../schema/accounts.ts";
import type { Account } from "../server/account.ts";
import type { Accounts } from "../server/accounts.ts";
import { type AccountService, callerOf, CHANGE_FAILURES, EXAMPLE_FACTORS, EXAMPLE_SEED } from "./service.ts";

const SIGN_OUT_TIMEOUT_MS = 3_000;

/** Operations with which people manage their own accounts. */
export function addOwnAccountOperations(api: RouteContext, service: AccountService): void {
  const { endpoints, signer, catchUp } = api;
  const own = { access: "viewer", tag: "Tokens", isFiltered: true } as const;
  const withFactors = {
    ...own,
    catchUp,
    failures: [...CHANGE_FAILURES, "not_found", "too_many_requests"],
  } as const;
  const open = async ({ principal }: Exchange): Promise<Accounts & { readonly account: Account }> => {
    const accounts = await service.accounts();
    return { ...accounts, account: accounts.logins.accountOf(nameOf(principal ?? ANYONE)) };
  };

  endpoints.add({
    ...own,
    id: "AccountGet",
    method: "get",
    path: "/account",
    summary: "Get the account of the sender, with its sessions",
    answers: { 200: { description: "The sessions, the oldest first", schema: OwnAccountSchema } },
    failures: ["not_found", "unimplemented", "unavailable"],
  }, async ({ exchange }) => {
    const { users, logins, factors, account } = await open(exchange);
    const sessions = (await logins.sessionsOf(account)).map((
      { epoch: _epoch, wrongCodes = 0, ...session },
    ) => ({
      ...session,
      wrong_codes: wrongCodes,
      current: session.id === sessionOf(exchange),
    }));
    return respondJson(200, {
      name: account.name,
      recovery_codes: await factors.recoveryCodesLeft(account),
      wrong_codes: (await users.describe(account)).wrong_codes,
      sessions,
    });
  });

  endpoints.add({
    ...withFactors,
    id: "AccountPassword",
    method: "put",
    path: "/account/password",
    summary: "Change the password of the sender, and end all of its sessions",
    body: {
      schema: PasswordChangeSchema,
      example: { ...EXAMPLE_FACTORS, new_password: "a longer horse battery" },
    },
    answers: { 204: { description: "It is changed" } },
    at: signer,
  }, async ({ body, exchange }) => {
    const { factors, account } = await open(exchange);
    await factors.changePassword(account, body, body.new_password, callerOf(exchange));
    return respondEmpty(204);
  });

  endpoints.add({
    ...own,
    id: "AccountSeed",
    method: "post",
    path: "/account/seed",
    summary: "Get a TOTP seed for a new authenticator app",
    readsOnly: true,
    answers: { 200: { description: "The seed, which is not stored yet", schema: EnrolmentOfferSchema } },
    failures: ["not_found", "unimplemented"],
  }, async ({ exchange }) => {
    const { logins, account } = await open(exchange);
    return respondJson(200, logins.offerSeed(account));
  });

  endpoints.add({
    ...withFactors,
    id: "AccountAuthenticator",
    method: "put",
    path: "/account/authenticator",
    summary: "Replace the authenticator app of the sender, and end all of its sessions",
    description: "The recovery codes stay. One of them stands in for the code of a lost phone.",
    body: {
      schema: AuthenticatorChangeSchema,
      example: { ...EXAMPLE_FACTORS, seed: EXAMPLE_SEED, new_passcode: "654321" },
    },
    answers: { 204: { description: "It is replaced" } },
    at: api.signer,
  }, async ({ body, exchange }) => {
    const { factors, account } = await open(exchange);
    const next = { seed: body.seed, passcode: body.new_passcode };
    await factors.replaceAuthenticator(account, body, next, callerOf(exchange));
    return respondEmpty(204);
  });

  endpoints.add({
    ...withFactors,
    id: "AccountRecoveryCodes",
    method: "post",
    path: "/account/recovery-codes",
    summary: "Replace all recovery codes of the sender",
    body: { schema: FactorsSchema, example: EXAMPLE_FACTORS },
    answers: { 200: { description: "The new codes", schema: RecoveryCodesSchema } },
    at: api.signer,
  }, async ({ body, exchange }) => {
    const { factors, account } = await open(exchange);
    const codes = await factors.renewRecoveryCodes(account, body, callerOf(exchange));
    return respondJson(200, { recovery_codes: codes });
  });

  const endSession = async (exchange: Exchange, id: string, mode?: Mode): Promise<Response> => {
    const { logins, account } = await open(exchange);
    await logins.endSession(account, id === "all" ? undefined : id, mode);
    return respondEmpty(204);
  };
  endpoints.add({
    ...own,
    id: "AccountSessionEnd",
    method: "delete",
    path: "/account/sessions/{name}",
    summary: "End a session of the sender by its ID, or `all` of them",
    description: "Within 5 s, no host accepts its token, and its consoles close.",
    answers: { 204: { description: "It has ended" } },
    at: signer,
    catchUp,
    target: ({ name }) => name,
    dryRun: ({ name, exchange }) => endSession(exchange, name, { isDryRun: true }),
    failures: [...CHANGE_FAILURES, "not_found"],
  }, ({ name, exchange }) => endSession(exchange, name));
}

/** See ApiPorts.signOut. A person can leave even if no CA holder answers. */
export async function signOut({ inNameOf }: RouteContext, exchange: Exchange): Promise<Message | undefined> {
  const session = sessionOf(exchange);
  if (session === undefined) return undefined;
  const request = new Request(`http://localhost/account/sessions/${session}`, { method: "DELETE" });
  const sender = { principal: exchange.principal, client: exchange.connection.client() };
  const ending = awaitedLater(Promise.try(() => inNameOf(sender)(request)));
  const hasEnded = await settlesWithin(SIGN_OUT_TIMEOUT_MS, ending) && (await ending).ok;
  return hasEnded
    ? undefined
    : msg`the cluster could not record the end of the session, so it lasts until it expires`;
}

function sessionOf({ principal }: Exchange): string | undefined {
  return principal?.kind === "user" ? principal.session : undefined;
}
