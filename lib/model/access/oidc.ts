// SPDX-License-Identifier: GPL-2.0-or-later
import type { Oidc } from "../api.gen.ts";

/** How people use the cluster with accounts that they have at an OpenID Connect issuer. */
export type OidcSettings = Oidc;

/** Issuers are reached by TLS, unless they run on this machine, as in tests. */
export const ISSUER_URL_PATTERN =
  "^(https://[!-~]{1,500}|http://(localhost|127[.]0[.]0[.]1)(:[0-9]{1,5})?(/[!-~]{0,500})?)$";

const ISSUER_URL = new RegExp(ISSUER_URL_PATTERN);

/** Whether a URL is acceptable for an issuer. */
export function isIssuerUrl(url: string): boolean {
  return ISSUER_URL.test(url);
}

/**
 * The scopes that virtx requests if the issuer supports them: `groups` decides the role, and `offline_access`
 * gives a refresh token, so that the login outlives its ID token.
 */
export const SCOPES: readonly string[] = ["openid", "profile", "email", "groups", "offline_access"];
