// SPDX-License-Identifier: GPL-2.0-or-later
/** The kinds of object in the access list, for guardedEdit. */
import { holderWidenings, ssoWidenings, teamWidenings } from "./widening.ts";

export const TOKENS = { name: "tokens", called: "the token", widenings: holderWidenings("token") } as const;
export const TEAMS = { name: "teams", called: "the team", widenings: teamWidenings } as const;
export const OIDC_SETTINGS = {
  name: "oidc",
  called: "the single sign-on settings",
  widenings: ssoWidenings,
} as const;
export const SECRETS = { name: "secrets", called: "the secret" } as const;
export const FENCE_DEVICES = { name: "fence-devices", called: "the fence device" } as const;
