// SPDX-License-Identifier: GPL-2.0-or-later
/** Keeps a name or a reason from forging or reordering lines. */
export function oneLine(text: string): string {
  return text.toWellFormed().replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]+/gu, " ");
}
