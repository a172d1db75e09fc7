// SPDX-License-Identifier: GPL-2.0-or-later
/** What a token or an account has made, and so ends with it. Pure functions of the access list. */
import { credentialsText } from "../model/access/credentials_text.ts";
import type { UserCredentials } from "../model/api.gen.ts";
import { allWarnings, type Message, msg } from "../model/message.ts";
import { listed } from "../std/listed.ts";
import type { AccessList, StoredToken } from "./signed_list.ts";
import { userNameOf } from "./token.ts";

export const INVITATION_MS = 3 * 86_400_000;

/**
 * The IDs to record in what a user makes: its own, and those of the credentials that it stems from. So the
 * line holds when a token in between is gone. It ends at an account, whose person is in charge of it.
 * @param by the user's name
 */
export function makersFor({ tokens }: AccessList, by: string): readonly string[] | undefined {
  const maker = tokens.find((token) => userNameOf(token) === by);
  if (maker === undefined) return undefined;
  const earlier = maker.account ? [] : maker.makers ?? [];
  return [...earlier.filter((id) => tokens.some((token) => token.id === id)), maker.id];
}

/**
 * The tokens and invitations that still work, and that a credential has made: also by way of such a token.
 */
export function credentialsMadeBy(list: AccessList, origin: StoredToken, now: number): UserCredentials {
  const line = lineOf(list, origin);
  const tokens = line.filter((token) => token !== origin && now < token.expires)
    .map(({ id, name, role, expires }) => ({ id, name, role, expires }));
  const invitations = list.tokens.flatMap(({ id, name, role, by, account }) => {
    if (account?.invitation === undefined || id === origin.id) return [];
    const { expires, makers } = account.invitation;
    const making = { by: account.invitedBy ?? by, created: expires - INVITATION_MS, makers };
    return now < expires && line.some((maker) => hasMade(maker, making)) ? [{ id, name, role, expires }] : [];
  });
  return { tokens, invitations };
}

/**
 * Ends what a credential has made, unless that is to be kept. The accounts of other people stay.
 * @returns a warning that names all of it
 */
export function endMadeCredentials(
  list: AccessList,
  origin: StoredToken,
  now: number,
  keeps: boolean,
): { readonly list: AccessList; readonly made: UserCredentials; readonly warning: Message | undefined } {
  const made = credentialsMadeBy(list, origin, now);
  const text = credentialsText(made);
  const line = lineOf(list, origin);
  const accounts = list.tokens.filter((token) =>
    token !== origin && token.account && !token.account.invitation &&
    line.some((maker) => hasMade(maker, token))
  ).map(({ name }) => `"${name}"`);
  const warning = allWarnings([
    text !== "" &&
    (keeps ? leftBehindWarning(origin, made) : msg`what "${origin.name}" has made ends too: ${text}`),
    accounts.length > 0 && msg`the accounts that "${origin.name}" has invited stay: ${listed(accounts)}`,
  ]);
  return { list: keeps ? list : withoutCredentials(list, made), made, warning };
}

export function leftBehindWarning({ name }: StoredToken, made: UserCredentials): Message | undefined {
  const text = credentialsText(made);
  return text ? msg`what "${name}" has made stays valid: ${text}` : undefined;
}

/** A credential with all tokens that stem from it. */
function lineOf({ tokens }: AccessList, origin: StoredToken): readonly StoredToken[] {
  const line = new Set([origin]);
  for (const maker of line) {
    for (const token of tokens) if (!token.account && hasMade(maker, token)) line.add(token);
  }
  return [...line];
}

function hasMade(
  maker: StoredToken,
  { by, created, makers }: Pick<StoredToken, "by" | "created" | "makers">,
): boolean {
  if (makers !== undefined) return makers.includes(maker.id);
  // What is stored without IDs goes by the name. That of a token can be reused, so it must be the older one.
  return by === userNameOf(maker) && (maker.account !== undefined || created >= maker.created);
}

/** Revokes tokens, and lets invitations expire. The invited accounts stay. */
function withoutCredentials(list: AccessList, { tokens, invitations }: UserCredentials): AccessList {
  const ids = new Set([...tokens, ...invitations].map(({ id }) => id));
  const kept = list.tokens.flatMap((token): StoredToken[] => {
    if (!ids.has(token.id)) return [token];
    const invitation = token.account?.invitation;
    if (!token.account || !invitation) return [];
    return [{ ...token, account: { ...token.account, invitation: { ...invitation, expires: 0 } } }];
  });
  return { ...list, tokens: kept };
}
