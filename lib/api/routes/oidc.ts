// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import type { OidcSettings } from "../../model/oidc.ts";
import { OidcClientSchema, OidcSchema } from "../../wire/oidc.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { type AccessUseCases, requireSecured } from "./tokens.ts";

/** Operations on the issuer whose people can use the cluster. */
export function addOidcOperations(
  endpoints: Endpoints,
  o: {
    /** Undefined if the cluster is not secured. */
    readonly access: AccessUseCases | undefined;
    /** See addTokenOperations. */
    readonly signer: () => string | undefined;
  },
): void {
  const settings = (): OidcSettings => {
    if (o.access?.oidc) return o.access.oidc;
    throw new VirtxError(
      "not_found",
      "The cluster has no OpenID Connect identity provider; virtx oidc set names one",
    );
  };
  const catchUp = async () => await o.access?.refresh();

  endpoints.add({
    id: "OidcClient",
    access: "public",
    method: "get",
    path: "/oidc/client",
    tag: "Tokens",
    summary: "Get the OpenID Connect identity provider at which users log in",
    description: "Its ID tokens for this client are accepted like tokens of the cluster.",
    answers: { 200: { description: "The issuer URL and the client id", schema: OidcClientSchema } },
    failures: ["not_found"],
  }, () => {
    const { issuer, client } = settings();
    return respondJson(200, { issuer, client });
  });

  endpoints.add({
    id: "OidcGet",
    access: "admin",
    method: "get",
    path: "/oidc",
    tag: "Tokens",
    summary: "Get the OpenID Connect identity provider and its role mapping",
    answers: { 200: { description: "The settings", schema: OidcSchema } },
    failures: ["not_found"],
  }, () => respondJson(200, settings()));

  endpoints.add({
    id: "OidcSet",
    access: "admin",
    method: "put",
    path: "/oidc",
    tag: "Tokens",
    summary: "Set up single sign-on with an OpenID Connect identity provider",
    description: "This replaces earlier settings, on all hosts within 5 s.",
    body: {
      schema: OidcSchema,
      example: {
        issuer: "https://id.example.org/main",
        keys: "https://id.example.org/main/keys",
        client: "virtx",
        claim: "groups",
        roles: { viewer: ["staff"], operator: ["dev"], admin: ["ops"] },
      },
    },
    answers: { 204: { description: "The settings are stored" } },
    at: o.signer,
    catchUp,
    target: ({ body }) => body.issuer,
    failures: ["unimplemented", "storage", "unavailable", "timeout"],
    dryRun: ({ body }) => requireSecured(o.access, "let users log in").changeOidc(body, DRY_RUN),
  }, async ({ body }) => {
    await requireSecured(o.access, "let users log in").changeOidc(body);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "OidcRemove",
    access: "admin",
    method: "delete",
    path: "/oidc",
    tag: "Tokens",
    summary: "Remove the OpenID Connect identity provider",
    description: "Within 5 s no host accepts its tokens any more, and their event streams and consoles end.",
    answers: { 204: { description: "The identity provider was removed" } },
    at: o.signer,
    catchUp,
    failures: ["unimplemented", "storage", "unavailable", "timeout"],
    dryRun: () => requireSecured(o.access, "remove the identity provider").changeOidc(undefined, DRY_RUN),
  }, async () => {
    await requireSecured(o.access, "remove the identity provider").changeOidc(undefined);
    return respondEmpty(204);
  });
}
