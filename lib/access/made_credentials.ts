// SPDX-License-Identifier: GPL-2.0-or-later
/** What a token or an account has made, and so ends with it. Pure functions of the access list. */
import { credentialsText } from "../model/access/credentials_text.ts";
import type { UserCredentials } from "../model/api.gen.ts";
import { allWarnings, type Message, msg } from "../model/message.ts";
import { listed } from "../std/listed.ts";
import type { AccessList, StoredToken } from "./signed_list.ts";
import { userNameOf } from "./token.ts";

export const INVITATION_MS = 3 * 86_400_000;
/** Only the nearest are recorded, since those name the others. Every host reads the list all the time. */
const MAKERS_MAX = 8;

/** How a token, an account or an invitation came about. */
interface Making {
  /** Its key in `makers`. */
  readonly key: string;
  readonly by: string;
  readonly created: number;
}

/**
 * Replaces the tokens of a list, and records the credentials that each stems from. So a line holds when a
 * token in between is gone, also if that is removed by a CA holder of the previous release. It ends at an
 * account, whose person is in charge of it.
 */
export function withTokens(list: AccessList, tokens: readonly StoredToken[]): AccessList {
  const remaining = new Set(tokens.map(({ id }) => id));
  const known = new Set(list.tokens.flatMap(makingsOf).map(({ key }) => key));
  const byId = new Map(list.tokens.map((token) => [token.id, token]));
  const byName = new Map(list.tokens.map((token) => [userNameOf(token), token]));
  const directMakers = (making: Making): readonly StoredToken[] => {
    const recorded = list.makers?.[making.key];
    if (recorded) return recorded.flatMap((id) => byId.get(id) ?? []);
    const named = byName.get(making.by);
    // What is new goes by the name alone, since the maker may come from a host whose clock is ahead.
    return named && (!known.has(making.key) || hasMade(list, named, making)) ? [named] : [];
  };
  const makers: Record<string, readonly string[]> = {};
  for (const making of tokens.flatMap(makingsOf)) {
    const line = new Set(directMakers(making));
    // An empty entry keeps the name from counting, which a later token may get.
    if (line.size === 0 && list.makers?.[making.key] === undefined) continue;
    const ids: string[] = [];
    for (const maker of line) {
      if (remaining.has(maker.id)) ids.push(maker.id);
      if (ids.length === MAKERS_MAX) break;
      if (maker.account) continue;
      for (const earlier of directMakers(makingOf(maker))) line.add(earlier);
    }
    makers[making.key] = ids;
  }
  return { ...list, tokens, makers: Object.keys(makers).length > 0 ? makers : undefined };
}

/**
 * The tokens and invitations that still work, and that a credential has made: also by way of such a token.
 */
export function credentialsMadeBy(list: AccessList, origin: StoredToken, now: number): UserCredentials {
  const line = lineOf(list, origin);
  const tokens = line.filter((token) => token !== origin && now < token.expires)
    .map(({ id, name, role, expires }) => ({ id, name, role, expires }));
  const invitations = list.tokens.flatMap((token) => {
    const { id, name, role } = token;
    const making = invitationOf(token);
    if (making === undefined || id === origin.id) return [];
    const expires = making.created + INVITATION_MS;
    const isMade = line.some((maker) => hasMade(list, maker, making));
    return now < expires && isMade ? [{ id, name, role, expires }] : [];
  });
  return { tokens, invitations };
}

/**
 * Removes a credential, and ends what it has made, unless that is to be kept. The accounts of other people
 * stay.
 * @returns a warning that names all of it
 */
export function endCredential(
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
    line.some((maker) => hasMade(list, maker, makingOf(token)))
  ).map(({ name }) => `"${name}"`);
  const warning = allWarnings([
    text !== "" &&
    (keeps ? leftBehindWarning(origin, made) : msg`what "${origin.name}" has made ends too: ${text}`),
    accounts.length > 0 && msg`the accounts that "${origin.name}" has invited stay: ${listed(accounts)}`,
  ]);
  const tokens = keeps ? list.tokens : withoutCredentials(list.tokens, made);
  return { list: withTokens(list, tokens.filter(({ id }) => id !== origin.id)), made, warning };
}

export function leftBehindWarning({ name }: StoredToken, made: UserCredentials): Message | undefined {
  const text = credentialsText(made);
  return text ? msg`what "${name}" has made stays valid: ${text}` : undefined;
}

/** A credential with all tokens that stem from it. */
function lineOf(list: AccessList, origin: StoredToken): readonly StoredToken[] {
  const line = new Set([origin]);
  for (const maker of line) {
    for (const token of list.tokens) {
      if (!token.account && hasMade(list, maker, makingOf(token))) line.add(token);
    }
  }
  return [...line];
}

function makingsOf(token: StoredToken): readonly Making[] {
  return [makingOf(token), invitationOf(token)].filter((making) => making !== undefined);
}

function makingOf({ id, by, created }: StoredToken): Making {
  return { key: id, by, created };
}

function invitationOf({ by, account }: StoredToken): Making | undefined {
  if (account?.invitation === undefined) return undefined;
  const { hash, expires } = account.invitation;
  return { key: hash, by: account.invitedBy ?? by, created: expires - INVITATION_MS };
}

function hasMade(list: AccessList, maker: StoredToken, { key, by, created }: Making): boolean {
  const makers = list.makers?.[key];
  if (makers !== undefined) return makers.includes(maker.id);
  // What is stored without IDs goes by the name. That of a token can be reused, so it must be the older one.
  return by === userNameOf(maker) && (maker.account !== undefined || created >= maker.created);
}

/** Revokes tokens, and lets invitations expire. The invited accounts stay. */
function withoutCredentials(
  all: readonly StoredToken[],
  { tokens, invitations }: UserCredentials,
): readonly StoredToken[] {
  const ids = new Set([...tokens, ...invitations].map(({ id }) => id));
  return all.flatMap((token): StoredToken[] => {
    if (!ids.has(token.id)) return [token];
    const invitation = token.account?.invitation;
    if (!token.account || !invitation) return [];
    return [{ ...token, account: { ...token.account, invitation: { ...invitation, expires: 0 } } }];
  });
}
