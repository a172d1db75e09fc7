// SPDX-License-Identifier: GPL-2.0-or-later
/** What it means for a cluster when a person leaves, as pure functions of the access list. */
import type { AccessList } from "../../../access/signed_list.ts";
import { type Message, msg } from "../../../model/message.ts";
import { type Account, accountsIn, isActive } from "./account.ts";

/** Whether a person, and not only a token or root on a host, can administer the cluster. */
export function hasAdministrator(list: AccessList): boolean {
  return accountsIn(list).some((account) => account.role === "admin" && isActive(account)) ||
    Boolean(list.oidc?.roles.admin.length);
}

export function lastAdministratorWarning(
  { name }: Account,
  before: AccessList,
  after: AccessList,
): Message | undefined {
  if (!hasAdministrator(before) || hasAdministrator(after)) return undefined;
  return msg`"${name}" is the last administrator who can log in; without one, it takes root on a host or an
    admin token to manage the cluster`;
}
