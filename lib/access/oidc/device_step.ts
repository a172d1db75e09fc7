// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";

/** A request of the device flow (RFC 8628), which the CLI sends itself, or a host for it. */
export type DeviceStep =
  | { readonly step: "begin"; readonly verifier: string }
  | { readonly step: "poll"; readonly verifier: string; readonly code: string }
  | { readonly step: "renew"; readonly code: string };

/** Codes and refresh tokens work once, so giving up on a slow answer loses the login. */
export const GRANT_MS = 30_000;

/**
 * The form of a step, without the client's credentials. Providers that require PKCE (RFC 7636) of a client
 * do so here too, and others ignore it.
 */
export function formOf(request: DeviceStep, scope: string): Record<string, string> {
  switch (request.step) {
    case "begin": {
      const challenge = createHash("sha256").update(request.verifier).digest("base64url");
      return { scope, code_challenge: challenge, code_challenge_method: "S256" };
    }
    case "poll":
      return {
        grant_type: "urn:ietf:params:oauth:grant-type:device_code",
        device_code: request.code,
        code_verifier: request.verifier,
      };
    case "renew":
      return { grant_type: "refresh_token", refresh_token: request.code };
  }
}
