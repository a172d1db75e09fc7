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

const SETTINGS = {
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
};

/** See OidcSettings. */
export const OidcSchema = z.strictObject(SETTINGS).openapi("Oidc");

export const OidcOptionsSchema = z.strictObject({
  ...SETTINGS,
  keys: SETTINGS.keys.optional().openapi({
    description:
      "`jwks_uri` of the identity provider. If omitted, the host reads it from the provider's metadata",
  }),
  client_secret: z.string().max(1_024).optional().openapi({
    writeOnly: true,
    description: "Empty for a public client. If omitted, it is kept unless issuer or client change",
  }),
}).openapi("OidcOptions");

export const OidcClientSchema = z.object({
  issuer: text("The issuer URL of the identity provider"),
  client: text("The id that virtx has there"),
  claim: text("If an ID token lacks this claim, append ~ and the access token to it").optional(),
  confidential: z.literal(true).optional().openapi({
    description: "The client has a secret, so the device flow goes through POST /oidc/device",
  }),
}).openapi("OidcClient");

export const DeviceRelaySchema = z.strictObject({
  issuer: text("As in GET /oidc/client when the login began"),
  client: text("Likewise"),
  step: z.enum(["begin", "poll", "renew"]),
  verifier: text("To begin and to poll: the PKCE verifier of this login").max(128).default(""),
  code: text("To poll: the device code. To renew: the refresh token").max(8_192).default(""),
}).openapi("OidcDeviceStep");

/** The fields of RFC 8628 §3.2 and §3.5 that the CLI reads. Google says verification_url. */
export const DeviceAnswerSchema = z.object({
  device_code: z.string().optional(),
  user_code: z.string().optional(),
  verification_uri: z.string().optional(),
  verification_url: z.string().optional(),
  expires_in: z.number().optional(),
  interval: z.number().optional(),
  id_token: z.string().optional(),
  access_token: z.string().optional(),
  refresh_token: z.string().optional(),
  error: z.string().optional(),
  error_description: z.string().optional(),
}).openapi("OidcDeviceAnswer");
