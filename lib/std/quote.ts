// SPDX-License-Identifier: GPL-2.0-or-later
/** A user's name, path or note for a message. With spaces, it could pass for the message's own advice. */
export function quoteIfNeeded(text: string): string {
  return /[\s"]/.test(text) ? JSON.stringify(text) : text;
}
