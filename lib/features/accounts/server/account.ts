// SPDX-License-Identifier: GPL-2.0-or-later
/** An account as it is stored: an entry of the access list, and a secret. */
import * as z from "zod";
import type { AccessList, AccountState, StoredToken } from "../../../access/signed_list.ts";
import { idOfToken, matches } from "../../../access/token.ts";
import { normalLoginName } from "../../../model/access/login_name.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import type { Session } from "./login_record.ts";
import { PasswordHash } from "./passwords.ts";

export type Account = StoredToken & { readonly account: AccountState };

/** The value of an account's secret. `recovery` has the hashes of its recovery codes. */
export const AccountSecret = z.looseObject({
  password: PasswordHash,
  seed: z.string(),
  recovery: z.array(z.string()),
});
export type AccountSecret = z.output<typeof AccountSecret>;

export function accountsIn({ tokens }: AccessList): readonly Account[] {
  return tokens.filter((token): token is Account => token.account !== undefined);
}

/** @throws VirtxError no_such_user */
export function accountCalled(list: AccessList, name: string): Account {
  const found = accountsIn(list).find((account) => account.name === name || account.id === name);
  if (found) return found;
  throw new VirtxError("no_such_user", msg`there is no such user`);
}

/** The account that a person means at a login. Old ones that differ only in case need the exact name. */
export function accountTypedAs(list: AccessList, typed: string): Account | undefined {
  const alike = accountsIn(list).filter(({ name }) => normalLoginName(name) === normalLoginName(typed));
  return alike.length === 1 ? alike[0] : alike.find(({ name }) => name === typed.normalize("NFKC").trim());
}

/** Whether its person has set it up, and may log in. */
export function isActive({ account }: Account): boolean {
  return !account.invitation && !account.disabled;
}

/** @throws VirtxError unauthenticated */
export function accountInvitedBy(list: AccessList, code: string, now: number): Account {
  const found = accountsIn(list).find(({ id }) => id === idOfToken(code));
  const invitation = found?.account.invitation;
  if (found && invitation && now < invitation.expires && matches(code, invitation.hash)) {
    if (!found.account.disabled) return found;
    throw new VirtxError("unauthenticated", msg`This account is disabled; an administrator can enable it`);
  }
  throw new VirtxError(
    "unauthenticated",
    msg`This invitation was used or has expired; an administrator can reset the account for a new one`,
  );
}

/** Replaces the account that has the same ID. */
export function withAccount(list: AccessList, account: Account): AccessList {
  return { ...list, tokens: list.tokens.map((token) => token.id === account.id ? account : token) };
}

/** Whether a session has neither expired nor been ended. */
export function isLive(
  { account }: Account,
  { id, epoch, expires }: Pick<Session, "id" | "epoch" | "expires">,
  now: number,
): boolean {
  return now < expires && epoch === account.epoch && !account.ended?.some((ended) => ended.id === id);
}

/** The same account, with all of its sessions ended. */
export function withoutSessions(account: Account): Account {
  const { ended: _ended, ...state } = account.account;
  return { ...account, account: { ...state, ...newEpoch() } };
}

/** The state of an account that has no sessions. */
export function newEpoch(): AccountState {
  return { epoch: crypto.randomUUID() };
}
