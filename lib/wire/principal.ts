// SPDX-License-Identifier: GPL-2.0-or-later
import { ROLES, type User } from "../model/access/principal.ts";

/** Names have no space, so that they can follow a role. */
const USER = new RegExp(`^(${ROLES.join("|")}) ([!-~]{1,128})$`);

/**
 * The value of X-VirtX-Principal for a user: `operator ci` (protocol.md §1). Somebody without credentials is
 * `-`, as the request would otherwise count as that of the host which forwards it.
 */
export function formatUser(user: User | undefined): string {
  return user === undefined ? "-" : `${user.role} ${user.name}`;
}

/** Reads the value that {@link formatUser} writes. Returns undefined if it names nobody. */
export function parseUser(text: string): User | undefined {
  const [, given, name] = USER.exec(text) ?? [];
  const role = ROLES.find((role) => role === given);
  return role === undefined || name === undefined ? undefined : { kind: "user", name, role };
}
