// SPDX-License-Identifier: GPL-2.0-or-later
const DAY_MS = 86_400_000;

/** The longest time for which a token is valid. */
export const LIFE_MAX_DAYS = 366;

export const DEFAULT_LIFE_DAYS = 30;

/** How long before its end a credential is reported. */
export const EXPIRY_NOTICE_MS = 30 * DAY_MS;
const SHORT_NOTICE_MS = 7 * DAY_MS;

interface Life {
  readonly created: number;
  readonly expires: number;
}

/** Whether a credential would be reported for all of its life by {@link EXPIRY_NOTICE_MS}. */
export function isShortLived({ created, expires }: Life): boolean {
  return expires - created <= EXPIRY_NOTICE_MS + DAY_MS;
}

/**
 * How long before its end a token is reported. Undefined if its life is shorter than the default, since its
 * maker has then chosen that. The client's clock sets the end, so a day is left to spare.
 */
export function noticeMsOf(token: Life): number | undefined {
  if (token.expires - token.created < (DEFAULT_LIFE_DAYS - 1) * DAY_MS) return undefined;
  return isShortLived(token) ? SHORT_NOTICE_MS : EXPIRY_NOTICE_MS;
}

/** Until when a token can be extended. When a client certificate itself expires is not recorded. */
export function latestExpiryOf(
  token: { readonly created: number; readonly expires: number; readonly certificate?: string | undefined },
): number {
  return token.certificate ? token.expires : token.created + LIFE_MAX_DAYS * DAY_MS;
}
