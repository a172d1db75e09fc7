// SPDX-License-Identifier: GPL-2.0-or-later
import type { OidcSettings } from "../model/oidc.ts";
import { fieldsOf } from "./fields.ts";

/** Where the people of a cluster log in. */
export type OidcClient = Pick<OidcSettings, "issuer" | "client">;

export function readOidcClient(body: unknown): OidcClient {
  const fields = fieldsOf(body, "the settings for logins");
  return { issuer: fields.text("issuer"), client: fields.text("client") };
}

export function readOidc(body: unknown): OidcSettings {
  const fields = fieldsOf(body, "the identity provider of the cluster");
  const roles = fields.object("roles");
  return {
    ...readOidcClient(body),
    keys: fields.text("keys"),
    claim: fields.text("claim"),
    roles: { viewer: roles.texts("viewer"), operator: roles.texts("operator"), admin: roles.texts("admin") },
  };
}
