// SPDX-License-Identifier: GPL-2.0-or-later
/** The form in which the names of accounts are compared. Phones capitalise a word, and add a space. */
export function normalLoginName(name: string): string {
  return name.normalize("NFKC").trim().toLowerCase();
}
