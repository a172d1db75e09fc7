// SPDX-License-Identifier: GPL-2.0-or-later
import { type AccessControl, isTokenCalled } from "../../../access/access_control.ts";
import type { StoredToken } from "../../../access/signed_list.ts";
import { idOfToken } from "../../../access/token.ts";
import { respondJson } from "../../../http/respond.ts";
import { TOKENS } from "../../../model/access/kinds.ts";
import { LIFE_MAX_DAYS } from "../../../model/access/token_expiry.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { errorMessage, isInvalid, VirtxError } from "../../../model/error.ts";
import { nameOf } from "../../../model/access/principal.ts";
import { type ClientCertificate, readClientCertificate } from "../../../pki/client_certificate.ts";
import { type Clock, dayOf } from "../../../std/clock.ts";
import { invalidRequest } from "../../../http/body.ts";
import {
  NewTokenSchema,
  TokenCreateOptionsSchema,
  type TokenJson,
  TokenListSchema,
  TokenSchema,
  WhoamiSchema,
} from "../../../wire/tokens.ts";
import { type TokenUpdateOptions, TokenUpdateOptionsSchema } from "../../../wire/token_update.ts";
import * as z from "../../../wire/zod.ts";
import { roleOf } from "../../pipeline/authorization.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { addObjectChange, ETAG, tagged } from "../../pipeline/object_change.ts";
import type { NetworkGrants } from "../../pipeline/network_grants.ts";

const DAY_MS = 86_400_000;

/** The part of {@link AccessControl} that the API uses. */
export type AccessUseCases = Pick<
  AccessControl,
  | "userOf"
  | "currentUser"
  | "list"
  | "learn"
  | "holderOf"
  | "learnHolders"
  | "tokens"
  | "teams"
  | "requiresSecondFactor"
  | "countsSnapshots"
  | "createToken"
  | "registerCertificate"
  | "updateToken"
  | "revokeToken"
  | "oidc"
  | "logins"
  | "changeOidc"
  | "devices"
  | "allowDevices"
  | "forbidDevices"
  | "revocationTime"
  | "revokeHost"
  | "refresh"
>;

/** @throws VirtxError unimplemented if the cluster is not secured */
export function requireSecured<T>(access: T | undefined, what: string): T {
  if (access) return access;
  throw new VirtxError(
    "unimplemented",
    `Cannot ${what}: this cluster is not secured, so it uses no tokens; run virtxd init, or on a single host ` +
      "virtxd install --web",
  );
}

/** Operations on tokens. */
export function addTokenOperations(
  endpoints: Endpoints,
  o: {
    /** Undefined if the cluster is not secured. */
    readonly access: AccessUseCases | undefined;
    /**
     * The active host that can change the list of tokens. Undefined if it is this one, or if there is none.
     */
    readonly signer: () => string | undefined;
    readonly clock: Clock;
    readonly grants: NetworkGrants;
  },
): void {
  const required = (what: string) => requireSecured(o.access, what);
  const catchUp = async () => await o.access?.refresh();
  const create = async (body: z.output<typeof TokenCreateOptionsSchema>, by: string, mode: Mode) => {
    const access = required(`create token "${body.name}"`);
    requireFuture(body.expires, o.clock());
    await o.grants.requireGrantable(body.scope);
    const request = { ...body, by };
    if (body.certificate !== undefined) {
      const certificate = certificateIn(body.certificate, o.clock());
      return toJson(await access.registerCertificate(request, certificate, mode));
    }
    const { text, token } = await access.createToken(request, mode);
    return { ...toJson(token), token: text };
  };

  addObjectChange(endpoints, {
    id: "TokenCreate",
    access: "admin",
    method: "post",
    path: "/tokens",
    tag: "Tokens",
    summary: "Create a token",
    description:
      `It is valid for at most ${LIFE_MAX_DAYS} days, and on all hosts within 5 s. Only its hash is stored.`,
    body: {
      schema: TokenCreateOptionsSchema,
      example: { name: "ci", role: "operator", expires: 1_798_761_600_000 },
    },
    answers: { 201: { description: "The token, which is shown only once", schema: NewTokenSchema } },
    at: o.signer,
    catchUp,
    target: ({ body }) => body.name,
    failures: ["conflict", "unimplemented", "storage", "unavailable", "timeout"],
    kind: TOKENS,
  }, async ({ body }, mode, user) => respondJson(201, await create(body, user, mode)));

  endpoints.add({
    id: "TokenList",
    access: "admin",
    method: "get",
    path: "/tokens",
    tag: "Tokens",
    summary: "List the valid tokens",
    answers: { 200: { description: "The tokens, without their secrets", schema: TokenListSchema } },
    failures: ["unimplemented"],
  }, () => {
    const tokens = required("list the tokens").tokens.filter(({ account }) => account === undefined);
    return respondJson(200, { items: tokens.map(toJson) });
  });

  endpoints.add({
    id: "TokenGet",
    access: "admin",
    method: "get",
    path: "/tokens/{name}",
    tag: "Tokens",
    summary: "Get a token by its name or ID",
    answers: { 200: { description: "The token, without its secret", schema: TokenSchema, headers: ETAG } },
    failures: ["not_found", "unimplemented"],
  }, ({ name }) => {
    const token = required("read a token").tokens.find((one) => isTokenCalled(name, one));
    if (token === undefined) throw new VirtxError("no_such_token", "There is no token with that name or ID");
    return tagged(token, toJson(token));
  });

  // A token can be named by its text, which must stay out of the audit log.
  const target = ({ name }: { readonly name: string }): string => idOfToken(name) ?? name;
  const update = async (name: string, body: TokenUpdateOptions, mode?: Mode): Promise<StoredToken> => {
    const access = required("update a token");
    await o.grants.requireGrantable(body.scope);
    return await access.updateToken(name, body, mode);
  };

  addObjectChange(endpoints, {
    id: "TokenUpdate",
    target,
    access: "admin",
    method: "put",
    path: "/tokens/{name}",
    tag: "Tokens",
    summary: "Change the role, scope, quotas or expiry of a token",
    description:
      "Its secret and the omitted fields stay. All hosts know the change within 5 s, and end the event " +
      "streams, consoles and tunnels that it no longer allows.",
    body: { schema: TokenUpdateOptionsSchema, example: { scope: { limits: { vms: 20 } } } },
    answers: { 200: { description: "The token as it is now", schema: TokenSchema } },
    at: o.signer,
    catchUp,
    failures: ["not_found", "conflict", "unimplemented", "storage", "unavailable", "timeout"],
    kind: TOKENS,
  }, async ({ name, body }, mode) => respondJson(200, toJson(await update(name, body, mode))));

  addObjectChange(
    endpoints,
    {
      id: "TokenRevoke",
      target,
      access: "admin",
      method: "delete",
      path: "/tokens/{name}",
      tag: "Tokens",
      summary: "Revoke a token",
      description: "Within 5 s no host accepts it any more, and its event streams and consoles end. " +
        "So do the tokens and open invitations that it has made. A warning names them, and the accounts that stay.",
      query: z.strictObject({
        keep: z.enum(["true", "false"]).optional().openapi({
          description: "true: what it has made stays valid",
        }),
      }),
      answers: { 204: { description: "The token is revoked" } },
      at: o.signer,
      catchUp,
      failures: ["unimplemented", "storage", "unavailable", "timeout"],
      kind: TOKENS,
    },
    ({ name, query }, mode) =>
      required(`revoke token "${name}"`).revokeToken(name, mode, query.keep === "true"),
  );

  endpoints.add({
    id: "Whoami",
    access: "viewer",
    method: "get",
    path: "/whoami",
    tag: "Tokens",
    summary: "Get the name, role and scope of the sender",
    isFiltered: true,
    answers: { 200: { description: "Who sent the request", schema: WhoamiSchema } },
  }, ({ exchange: { principal } }) => {
    const { scope, team } = principal?.kind === "user" ? principal : {};
    return respondJson(200, principal && { name: nameOf(principal), role: roleOf(principal), scope, team });
  });
}

/** @throws VirtxError invalid */
function requireFuture(expires: number, now: number): void {
  if (expires > now && expires <= now + LIFE_MAX_DAYS * DAY_MS) return;
  throw invalidRequest([{
    field: "expires",
    message: `must be a time within the next ${LIFE_MAX_DAYS} days, in UTC milliseconds`,
  }]);
}

/** @throws VirtxError invalid */
function certificateIn(pem: string, now: number): ClientCertificate {
  let message: string;
  try {
    const certificate = readClientCertificate(pem);
    if (now < certificate.validUntil) return certificate;
    message = `must be valid, but expired on ${dayOf(certificate.validUntil)}`;
  } catch (error) {
    if (!isInvalid(error)) throw error;
    message = errorMessage(error);
  }
  throw invalidRequest([{ field: "certificate", message }]);
}

function toJson({ id, name, role, created, expires, by, scope, team, certificate }: StoredToken): TokenJson {
  return {
    id,
    name,
    role,
    created,
    expires,
    by,
    ...(scope && { scope }),
    ...(team && { team }),
    ...(certificate && { certificate }),
  };
}
