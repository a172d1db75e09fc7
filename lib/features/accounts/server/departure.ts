// SPDX-License-Identifier: GPL-2.0-or-later
/** What it means for a cluster when a person leaves, as pure functions of the access list. */
import type { AccessList, StoredToken } from "../../../access/signed_list.ts";
import { userNameOf } from "../../../access/token.ts";
import type { UserCredentials } from "../../../model/api.gen.ts";
import { type Message, msg } from "../../../model/message.ts";
import { credentialsText } from "../model/left_behind.ts";
import { type Account, accountsIn, INVITATION_MS, isActive } from "./account.ts";

/** The tokens and invitations that still work, and that a person has made: also by way of such a token. */
export function credentialsMadeBy(list: AccessList, person: Account, now: number): UserCredentials {
  // A token's name can be reused, so it has only made what is younger than itself.
  const makers = new Set<StoredToken>([person]);
  const isBy = (maker: StoredToken, by: string, made: number): boolean =>
    by === userNameOf(maker) && (maker === person || made >= maker.created);
  for (const maker of makers) {
    for (const token of list.tokens) {
      if (!token.account && isBy(maker, token.by, token.created)) makers.add(token);
    }
  }
  const tokens = [...makers].filter(({ account, expires }) => !account && now < expires)
    .map(({ id, name, role, expires }) => ({ id, name, role, expires }));
  const invitations = accountsIn(list).flatMap(({ id, name, role, by, account }) => {
    const { invitation: { expires } = { expires: 0 }, invitedBy = by } = account;
    const isTheirs = makers.values().some((maker) => isBy(maker, invitedBy, expires - INVITATION_MS));
    return isTheirs && now < expires && id !== person.id ? [{ id, name, role, expires }] : [];
  });
  return { tokens, invitations };
}

/** Revokes tokens, and lets invitations expire. The invited accounts stay. */
export function withoutCredentials(list: AccessList, { tokens, invitations }: UserCredentials): AccessList {
  const ids = new Set([...tokens, ...invitations].map(({ id }) => id));
  const kept = list.tokens.flatMap((token): StoredToken[] => {
    if (!ids.has(token.id)) return [token];
    const invitation = token.account?.invitation;
    if (!token.account || !invitation) return [];
    return [{ ...token, account: { ...token.account, invitation: { ...invitation, expires: 0 } } }];
  });
  return { ...list, tokens: kept };
}

export function leftBehindWarning({ name }: Account, made: UserCredentials): Message | undefined {
  const text = credentialsText(made);
  return text ? msg`what "${name}" has made stays valid: ${text}` : undefined;
}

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
