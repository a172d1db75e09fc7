// SPDX-License-Identifier: GPL-2.0-or-later
const DAY_MS = 86_400_000;

/** The longest time for which a token is valid. */
export const LIFE_MAX_DAYS = 366;

/** How long before its end a credential is reported. */
export const EXPIRY_NOTICE_MS = 30 * DAY_MS;

/** Whether a credential was made to end soon, like a token by default. Its expiry is no news. */
export function isShortLived(
  { created, expires }: { readonly created: number; readonly expires: number },
): boolean {
  return expires - created <= EXPIRY_NOTICE_MS + DAY_MS;
}

/** Until when a token can be extended. When a client certificate itself expires is not recorded. */
export function latestExpiryOf(
  token: { readonly created: number; readonly expires: number; readonly certificate?: string | undefined },
): number {
  return token.certificate ? token.expires : token.created + LIFE_MAX_DAYS * DAY_MS;
}
