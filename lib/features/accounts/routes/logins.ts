// SPDX-License-Identifier: GPL-2.0-or-later
import { userNameOf } from "../../../access/token.ts";
import { tagged } from "../../../api/pipeline/object_change.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { RULES_OFF } from "../model/policy.ts";
import {
  EnrolledSchema,
  EnrolmentOfferSchema,
  EnrolmentRequestSchema,
  EnrolmentSchema,
  LoginOptionsSchema,
  LoginPolicySchema,
  LoginSchema,
} from "../schema/accounts.ts";
import type { Logins } from "../server/logins.ts";
import { type AccountService, callerOf, CHANGE_FAILURES, EXAMPLE_FACTORS, EXAMPLE_SEED } from "./service.ts";

/** Operations for people who are not logged in yet. */
export function addLoginOperations(
  { endpoints, signer, catchUp }: RouteContext,
  service: AccountService,
): void {
  const logins = async (): Promise<Logins> => (await service.accounts()).logins;
  const anonymous = { access: "public", method: "post", tag: "Tokens" } as const;

  endpoints.add({
    ...anonymous,
    id: "LoginPolicyGet",
    method: "get",
    path: "/login/policy",
    summary: "Get how users log in",
    answers: { 200: { description: "What a login form has to offer", schema: LoginPolicySchema } },
  }, () => {
    const { accounts, ...settings } = service.policy();
    return tagged(settings, { accounts, ...RULES_OFF, ...settings });
  });

  endpoints.add({
    ...anonymous,
    id: "Login",
    path: "/login",
    summary: "Log in to an account",
    description:
      "The case of the name does not matter. Any host answers, also while the shared storage hangs. After three failures, a client has " +
      "to wait between its attempts, for up to a minute.",
    body: { schema: LoginOptionsSchema, example: { name: "ada", ...EXAMPLE_FACTORS } },
    answers: { 200: { description: "The session has begun", schema: LoginSchema } },
    failures: ["unauthenticated", "too_many_requests", "unimplemented", "unavailable"],
  }, async ({ body, exchange }) => {
    const { users, logins } = await service.accounts();
    // What is not a user's name may be a password that was typed into the wrong field.
    exchange.target = users.typedAs(body.name)?.name ?? "an unknown name";
    const { account, token, session } = await logins.logIn(body.name, body, callerOf(exchange));
    exchange.target = userNameOf(account);
    return respondJson(200, { token, expires: session.expires, wrong_codes: session.wrongCodes ?? 0 });
  });

  endpoints.add({
    ...anonymous,
    id: "EnrolmentPrepare",
    path: "/enrolment/seed",
    summary: "Get a TOTP seed for an invitation",
    readsOnly: true,
    body: { schema: EnrolmentRequestSchema, example: { invitation: "vxt_1f2e" } },
    answers: { 200: { description: "The seed, which is not stored yet", schema: EnrolmentOfferSchema } },
    failures: ["unauthenticated", "unimplemented"],
  }, async ({ body }) => respondJson(200, await (await logins()).prepare(body.invitation)));

  endpoints.add({
    ...anonymous,
    id: "Enrol",
    path: "/enrolment",
    summary: "Set the password and the second factor of an account with its invitation",
    body: {
      schema: EnrolmentSchema,
      example: { invitation: "vxt_1f2e", seed: EXAMPLE_SEED, ...EXAMPLE_FACTORS },
    },
    answers: { 200: { description: "The first session has begun", schema: EnrolledSchema } },
    at: signer,
    catchUp,
    failures: [...CHANGE_FAILURES, "unauthenticated", "too_many_requests"],
  }, async ({ body, exchange }) => {
    const { account, token, session, recoveryCodes } = await (await logins()).enrol(body, callerOf(exchange));
    exchange.target = userNameOf(account);
    return respondJson(200, { token, expires: session.expires, recovery_codes: recoveryCodes });
  });
}
