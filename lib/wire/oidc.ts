// SPDX-License-Identifier: GPL-2.0-or-later
import { isIssuerUrl, ISSUER_URL_PATTERN } from "../model/access/oidc.ts";
import { text } from "./fields.ts";
import { OidcGroupSchema } from "./tokens.ts";
import * as z from "./zod.ts";

/** Every host reads the settings all the time, so they are kept small. */
const TEXT_MAX = 256, VALUES_MAX = 100;

const issuerUrl = (description: string, example: string) =>
  z.string().refine(isIssuerUrl, "must begin with https://")
    .openapi({ pattern: ISSUER_URL_PATTERN, description, example });

const short = (description: string, example: string) =>
  z.string().min(1).max(TEXT_MAX).openapi({ description, example });

const valuesFor = (role: string) =>
  z.array(z.string().min(1).max(TEXT_MAX)).max(VALUES_MAX).openapi({
    description: `The values of the claim that give the role ${role}`,
  });

/** See OidcSettings. */
export const OidcSchema = z.strictObject({
  issuer: issuerUrl(
    "The issuer URL of the identity provider, exactly as in its tokens",
    "https://id.example.org/main",
  ),
  keys: issuerUrl(
    "Where the identity provider has its public keys: `jwks_uri` in its metadata",
    "https://id.example.org/main/keys",
  ),
  client: short("The client id at the identity provider. Tokens must be issued for it", "virtx"),
  claim: short("The claim that decides the role", "groups"),
  roles: z.strictObject({
    viewer: valuesFor("viewer"),
    operator: valuesFor("operator"),
    admin: valuesFor("admin"),
  }),
  groups: z.array(OidcGroupSchema).max(VALUES_MAX).optional().openapi({
    description:
      "Values that give a role within a scope. If omitted, they are kept unless issuer or claim change",
  }),
}).openapi("Oidc");

export const OidcClientSchema = z.object({
  issuer: text("The issuer URL of the identity provider"),
  client: text("The id that virtx has there"),
}).openapi("OidcClient");
