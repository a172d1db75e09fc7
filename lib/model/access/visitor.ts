// SPDX-License-Identifier: GPL-2.0-or-later
/** A visitor is a user of a remote with which this cluster is shared. Each visit has a token here. */

/** What a visitor's token has as its creator. No user has such a name. */
export function creatorFor({ name, id }: { readonly name: string; readonly id: string }): string {
  return `remote ${name} ${id}`;
}

/** The ID of the remote, if this is the token of a visitor. */
export function homeOf({ by }: { readonly by: string }): string | undefined {
  return /^remote \S+ ([0-9a-f-]{36})$/.exec(by)?.[1];
}
