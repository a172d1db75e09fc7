// SPDX-License-Identifier: GPL-2.0-or-later
/** People mistype. So many failures in a row cause neither a delay nor an alarm. */
export const FREE_FAILURES = 3;

/** The notification for the owner of an account. */
export function wrongCodesAdvice(count: number): string {
  return `${count} wrong codes in a row were tried with your password. If that was not you, change it now.`;
}
