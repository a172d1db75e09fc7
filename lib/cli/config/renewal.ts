// SPDX-License-Identifier: GPL-2.0-or-later
import type { Credentials } from "../../client/credentials.ts";
import { renewLogin } from "../../client/issuer_login.ts";
import { relayAt } from "../../client/issuer_relay.ts";
import { lockCredentials, readCredentials, readRenewal, writeCredentials } from "./credentials.ts";

/**
 * Gets a new token from the issuer of a profile after the old one was refused: tokens are only valid for
 * minutes or hours. This cannot be interrupted: many issuers accept a refresh token only once, so a lost
 * answer would log the user out.
 * @returns undefined if the user has to log in again
 * @throws VirtxError unreachable, timeout
 */
export async function renewed(
  config: string,
  profile: string,
  refused: Credentials,
  endpoints: readonly string[],
): Promise<Credentials | undefined> {
  using _lock = await lockCredentials(config, profile);
  const credentials = await readCredentials(config, profile);
  if (credentials?.token !== refused.token) return credentials; // another command was faster
  const renewal = await readRenewal(config, profile);
  const login = renewal && await renewLogin(renewal, relayAt(endpoints, refused.authorities));
  if (login === undefined) return undefined;
  const fresh = { ...refused, token: login.token };
  await writeCredentials(config, profile, fresh, login.renewal);
  return fresh;
}
