// SPDX-License-Identifier: GPL-2.0-or-later
import type { Role } from "./principal.ts";

/** How people use the cluster with accounts that they have at an OpenID Connect issuer. */
export interface OidcSettings {
  /** The URL of the issuer, exactly as in its tokens. */
  readonly issuer: string;
  /** Where the issuer has its public keys: `jwks_uri` in its metadata. Hosts connect to this URL alone. */
  readonly keys: string;
  /** The id that virtx has at the issuer. Tokens have to be made for it. */
  readonly client: string;
  /** The claim that decides the role: `groups`. */
  readonly claim: string;
  /** The values of the claim that give each role. */
  readonly roles: Readonly<Record<Role, readonly string[]>>;
}

/** Issuers are reached by TLS, unless they run on this machine, as in tests. */
export const ISSUER_URL_PATTERN =
  "^(https://[!-~]{1,500}|http://(localhost|127[.]0[.]0[.]1)(:[0-9]{1,5})?(/[!-~]{0,500})?)$";

const ISSUER_URL = new RegExp(ISSUER_URL_PATTERN);

/** Whether a URL is acceptable for an issuer. */
export function isIssuerUrl(url: string): boolean {
  return ISSUER_URL.test(url);
}
