// SPDX-License-Identifier: GPL-2.0-or-later
import { addObjectChange, ETAG, tagged } from "../../../api/pipeline/object_change.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { byName } from "../../../std/by_name.ts";
import { LOGIN_POLICY, settingsOf, USERS } from "../model/kinds.ts";
import { credentialsText } from "../../../model/access/credentials_text.ts";
import {
  InvitedUserSchema,
  LoginPolicyOptionsSchema,
  UserCredentialsSchema,
  UserDeleteQuery,
  UserInviteOptionsSchema,
  UserListSchema,
  UserResetQuery,
  UserSchema,
  UserUpdateOptionsSchema,
} from "../schema/accounts.ts";
import type { Invited, Users } from "../server/users.ts";
import { type AccountService, CHANGE_FAILURES } from "./service.ts";

/** Operations with which administrators manage accounts. */
export function addUserOperations(api: RouteContext, service: AccountService): void {
  const { endpoints, signer, catchUp, grants, origin } = api;
  const users = async (): Promise<Users> => (await service.accounts()).users;
  const change = { tag: "Tokens", at: signer, catchUp, kind: USERS } as const;
  const ofUser = { ...change, path: "/users/{name}", failures: [...CHANGE_FAILURES, "not_found"] } as const;
  const invitation = async (status: number, { account, code }: Invited): Promise<Response> =>
    respondJson(status, {
      ...await (await users()).describe(account),
      invitation: code,
      origin: origin(),
      expires: account.account.invitation?.expires,
    });

  addObjectChange(endpoints, {
    ...change,
    id: "UserInvite",
    method: "post",
    path: "/users",
    summary: "Create an account, and invite its person",
    description: "Accounts and tokens share one set of names. The invitation works once, within three days.",
    body: { schema: UserInviteOptionsSchema, example: { name: "ada", role: "admin" } },
    answers: { 201: { description: "The account and its invitation", schema: InvitedUserSchema } },
    target: ({ body }) => body.name,
    failures: CHANGE_FAILURES,
  }, async ({ body }, mode, by) => {
    const all = await users();
    await grants.requireGrantable(body.scope);
    return await invitation(201, await all.invite({ ...body, by }, mode));
  });

  endpoints.add({
    id: "UserList",
    access: "admin",
    method: "get",
    path: "/users",
    tag: "Tokens",
    summary: "List the accounts",
    answers: { 200: { description: "The accounts by name", schema: UserListSchema } },
    failures: ["unimplemented"],
  }, async () => {
    const all = await users();
    const items = await Array.fromAsync(all.all.toSorted(byName), (account) => all.describe(account));
    return respondJson(200, { items });
  });

  endpoints.add({
    id: "UserGet",
    access: "admin",
    method: "get",
    path: "/users/{name}",
    tag: "Tokens",
    summary: "Get an account by its name or ID",
    answers: { 200: { description: "The account", schema: UserSchema, headers: ETAG } },
    failures: ["not_found", "unimplemented"],
  }, async ({ name }) => {
    const all = await users();
    const account = all.get(name);
    return tagged(settingsOf(account), await all.describe(account));
  });

  endpoints.add({
    id: "UserCredentialList",
    access: "admin",
    method: "get",
    path: "/users/{name}/credentials",
    tag: "Tokens",
    summary: "List the valid tokens and invitations that the person of an account has made",
    description: "That includes what those tokens have made in turn.",
    answers: { 200: { description: "What would outlast the account", schema: UserCredentialsSchema } },
    failures: ["not_found", "unimplemented"],
  }, async ({ name }) => respondJson(200, (await users()).credentialsOf(name)));

  addObjectChange(endpoints, {
    ...ofUser,
    id: "UserUpdate",
    method: "put",
    summary: "Change the role, scope or quotas of an account",
    description: "Omitted fields stay. Its sessions get the change within 5 s, and their consoles close.",
    body: { schema: UserUpdateOptionsSchema, example: { role: "operator" } },
    target: ({ name }) => name,
  }, async ({ name, body }, mode) => {
    const all = await users();
    await grants.requireGrantable(body.scope);
    return await all.update(name, body, mode);
  });

  addObjectChange(endpoints, {
    ...ofUser,
    id: "UserDisable",
    method: "post",
    path: "/users/{name}/disable",
    summary: "Keep the person of an account from logging in",
    description: "Within 5 s, its sessions and consoles end at all hosts. It keeps its settings and factors.",
    target: ({ name }) => name,
  }, async ({ name }, mode) => await (await users()).update(name, { disabled: true }, mode));

  addObjectChange(endpoints, {
    ...ofUser,
    id: "UserEnable",
    method: "post",
    path: "/users/{name}/enable",
    summary: "Let the person of a disabled account log in again",
    target: ({ name }) => name,
  }, async ({ name }, mode) => await (await users()).update(name, { disabled: false }, mode));

  const endSessions = async (name: string | undefined, mode: Mode): Promise<Response> => {
    await (await users()).endSessions(name, mode);
    return respondEmpty(204);
  };
  const ending = {
    access: "admin",
    method: "delete",
    tag: "Tokens",
    description: "Within 5 s, no host accepts their tokens, and their consoles close.",
    answers: { 204: { description: "They have ended" } },
    at: signer,
    catchUp,
  } as const;
  endpoints.add({
    ...ending,
    id: "UserLogout",
    path: "/users/{name}/sessions",
    summary: "End all sessions of an account",
    dryRun: ({ name }) => endSessions(name, { isDryRun: true }),
    failures: ofUser.failures,
  }, ({ name }) => endSessions(name, {}));

  endpoints.add({
    ...ending,
    id: "UserLogoutAll",
    path: "/login/sessions",
    summary: "End all sessions of all accounts",
    dryRun: () => endSessions(undefined, { isDryRun: true }),
    failures: CHANGE_FAILURES,
  }, () => endSessions(undefined, {}));

  addObjectChange(endpoints, {
    ...ofUser,
    id: "UserReset",
    method: "post",
    path: "/users/{name}/reset",
    summary: "End the password, second factor and sessions of an account, and invite its person again",
    answers: { 200: { description: "The account and its invitation", schema: InvitedUserSchema } },
    query: UserResetQuery,
    target: ({ name }) => name,
  }, async ({ name, query }, mode, by) => {
    const keepsSecondFactor = query.keep_second_factor === "true";
    return await invitation(200, await (await users()).reset(name, { by, keepsSecondFactor }, mode));
  });

  addObjectChange(endpoints, {
    ...ofUser,
    id: "UserDelete",
    method: "delete",
    summary: "Delete an account",
    description: "Within 5 s, its sessions and consoles end at all hosts. " +
      "So do the tokens and open invitations that it has made. A warning names them, and the accounts that stay.",
    query: UserDeleteQuery,
    target: ({ name }) => name,
  }, async ({ name, query, exchange }, mode) => {
    const revokes = query.revoke !== "false";
    const { made, warning } = await (await users()).delete(name, mode, !revokes);
    if (revokes) exchange.note = `revokes ${credentialsText(made) || "nothing"}`;
    return warning;
  });

  addObjectChange(endpoints, {
    ...change,
    kind: LOGIN_POLICY,
    id: "LoginPolicySet",
    method: "put",
    path: "/login/policy",
    summary: "Change the rules for logins",
    description: "Omitted rules stay. Sessions that break a new rule end within 5 s.",
    body: { schema: LoginPolicyOptionsSchema, example: { second_factor: true } },
    failures: CHANGE_FAILURES,
  }, async ({ body }, mode) => await (await users()).setPolicy(body, mode));
}
