// SPDX-License-Identifier: GPL-2.0-or-later
import { askIssuer } from "../access/oidc/ask_issuer.ts";
import { VirtxError } from "../model/error.ts";
import { isIssuerUrl, SCOPES } from "../model/access/oidc.ts";

const METADATA_PATH = "/.well-known/openid-configuration";

/** The metadata that an issuer publishes (OpenID Connect Discovery). */
export interface IssuerMetadata {
  /** Its URL, exactly as in its tokens. */
  readonly issuer: string;
  /** Where its public keys are. */
  readonly keys: string;
  /** Where it gives out tokens. */
  readonly tokens: string;
  /** Where the device flow begins (RFC 8628). Undefined if it has none. */
  readonly devices: string | undefined;
  /** The scopes that virtx asks for, separated by spaces. */
  readonly scope: string;
}

/**
 * Asks an issuer for its metadata.
 * @throws VirtxError unreachable, timeout; invalid if it is no issuer, or has another URL
 */
export async function discoverIssuer(given: string, signal: AbortSignal): Promise<IssuerMetadata> {
  if (!isIssuerUrl(given)) {
    throw new VirtxError("invalid", `${given} is not an identity provider: its URL must begin with https://`);
  }
  const { body } = await askIssuer(withoutSlash(given) + METADATA_PATH, { signal });
  const url = (name: string) => {
    const value = body.text(name);
    if (value !== undefined && isIssuerUrl(value)) return value;
    throw new VirtxError(
      "invalid",
      `${given} is not an OpenID Connect identity provider: ${METADATA_PATH} has no valid ${name}`,
    );
  };
  const issuer = url("issuer");
  if (withoutSlash(issuer) !== withoutSlash(given)) {
    throw new VirtxError("invalid", `${given} says that the URL of the issuer is ${issuer}: use that one`);
  }
  const supported = body.texts("scopes_supported") ?? SCOPES;
  return {
    issuer,
    keys: url("jwks_uri"),
    tokens: url("token_endpoint"),
    devices: body.raw("device_authorization_endpoint") === undefined
      ? undefined
      : url("device_authorization_endpoint"),
    scope: SCOPES.filter((scope) => supported.includes(scope)).join(" "),
  };
}

/** Issuers differ in whether their URLs end with a slash, and people do not care. */
function withoutSlash(url: string): string {
  return url.replace(/\/$/, "");
}
