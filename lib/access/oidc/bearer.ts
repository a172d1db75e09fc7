// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { looseFields } from "../../std/fields.ts";
import { parseIfJson } from "../../std/json.ts";

/** An ID token (RFC 7515 §3.1), and optionally the access token that came with it. */
const BEARER = /^([\w-]+\.[\w-]+\.[\w-]+)(?:~([!-~]+))?$/;

/**
 * What a user presents to the hosts. If the ID token lacks the claim that decides the role, as Okta's do, the
 * access token goes along, with which each host asks the UserInfo endpoint.
 * @param claim undefined if the hosts take only ID tokens
 */
export function bearerOf(
  idToken: string,
  accessToken: string | undefined,
  claim: string | undefined,
): string {
  if (accessToken === undefined || claim === undefined || !BEARER.test(idToken)) return idToken;
  const payload = Buffer.from(idToken.split(".")[1] ?? "", "base64url").toString();
  return looseFields(parseIfJson(payload)).raw(claim) === undefined ? `${idToken}~${accessToken}` : idToken;
}

/** The parts of what {@link bearerOf} returns. Undefined for any other text. */
export function tokensIn(
  bearer: string,
): { readonly idToken: string; readonly accessToken: string | undefined } | undefined {
  const [, idToken, accessToken] = BEARER.exec(bearer) ?? [];
  return idToken === undefined ? undefined : { idToken, accessToken };
}
