// SPDX-License-Identifier: GPL-2.0-or-later
/** What administrators do with accounts. The changes need a CA holder, and throw as SharedList.change. */
import type { AccessControl, TokenRequest } from "../../../access/access_control.ts";
import { withSnapshotQuotas } from "../../../access/disk_quotas.ts";
import { withUpdatedGrant } from "../../../access/grants.ts";
import {
  credentialsMadeBy,
  endCredential,
  INVITATION_MS,
  leftBehindWarning,
  withTokens,
} from "../../../access/made_credentials.ts";
import type { AccountState } from "../../../access/signed_list.ts";
import { newToken } from "../../../access/token.ts";
import type { LoginPolicyOptions, UserAccount, UserCredentials } from "../../../model/api.gen.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { allWarnings, type MessageLike, msg } from "../../../model/message.ts";
import type { SecretWriter } from "../../../secrets/secret_writer.ts";
import type { Clock } from "../../../std/clock.ts";
import type { TokenUpdateOptions } from "../../../wire/token_update.ts";
import { settingsOf, USERS } from "../model/kinds.ts";
import {
  type Account,
  accountCalled,
  accountsIn,
  accountTypedAs,
  newEpoch,
  withAccount,
  withoutSessions,
} from "./account.ts";
import { lastAdministratorWarning } from "./departure.ts";
import { changePolicy } from "./login_policy.ts";
import { isLocked } from "./login_record.ts";
import type { LoginRecords } from "./login_records.ts";
import { NO_PASSWORD } from "./passwords.ts";
import { sinceReset } from "./wrong_codes.ts";

/** An account lasts until it is deleted. */
const NEVER = Date.UTC(9999, 0);

export interface UsersOptions {
  readonly access: Pick<AccessControl, "list" | "addAccount">;
  readonly writer: Pick<SecretWriter, "changeAccount">;
  readonly records: Pick<LoginRecords, "lastKnown" | "delete">;
  readonly clock: Clock;
}

/** An account, and the code of its invitation, which is not stored. */
export interface Invited {
  readonly account: Account;
  readonly code: string;
}

interface Status {
  /** Undefined leaves it as it is. */
  readonly disabled?: boolean | undefined;
}

interface Deleted {
  readonly id: string;
  /** What its person has made. */
  readonly made: UserCredentials;
  readonly warning: MessageLike | undefined;
}

export class Users {
  readonly #o: UsersOptions;

  constructor(options: UsersOptions) {
    this.#o = options;
  }

  get all(): readonly Account[] {
    return accountsIn(this.#o.access.list.current);
  }

  /** @throws VirtxError no_such_user */
  get(name: string): Account {
    try {
      return accountCalled(this.#o.access.list.current, name);
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot read user "${name}"`);
    }
  }

  /** See {@link accountTypedAs}. */
  typedAs(name: string): Account | undefined {
    return accountTypedAs(this.#o.access.list.current, name);
  }

  /** An account as the API shows it. */
  async describe(account: Account): Promise<UserAccount> {
    const { id, created, by, account: { invitation, disabled } } = account;
    const record = sinceReset(account, await this.#o.records.lastKnown(id));
    const lastLogin = record.sessions.at(-1)?.began;
    const state = !invitation ? "active" : this.#o.clock() < invitation.expires ? "invited" : "expired";
    return {
      id,
      ...settingsOf(account),
      state: disabled ? "disabled" : state,
      created,
      by,
      ...lastLogin && { last_login: lastLogin },
      wrong_codes: record.failures.count,
      locked: isLocked(record),
    };
  }

  /** @throws VirtxError no_such_user */
  credentialsOf(name: string): UserCredentials {
    return credentialsMadeBy(this.#o.access.list.current, this.get(name), this.#o.clock());
  }

  async invite(
    { disabled, ...request }: Omit<TokenRequest, "expires"> & Status,
    mode: Mode,
  ): Promise<Invited> {
    const { id, text: code, hash } = newToken();
    const state = this.#invited(hash, request.by, disabled);
    const token = await this.#o.access.addAccount(id, { ...request, expires: NEVER }, state, mode);
    const account = token as Account;
    guardedEdit(mode, USERS.name, undefined, () => settingsOf(account));
    return { account, code };
  }

  /** Disabling an account ends its sessions. Returns a warning, if there is one. */
  async update(
    name: string,
    { disabled, ...changes }: Omit<TokenUpdateOptions, "expires"> & Status,
    mode: Mode,
  ): Promise<MessageLike | undefined> {
    let warning: MessageLike | undefined;
    await this.#o.access.list.change(`Cannot update user "${name}"`, (list) => {
      const account = accountCalled(list, name);
      // No check of its rights may keep an account from being disabled.
      const granted = Object.keys(changes).length === 0
        ? account
        : withUpdatedGrant(list, account, changes, this.#o.clock());
      const updated = withStatus(granted, disabled);
      guardedEdit(mode, USERS.name, settingsOf(account), () => settingsOf(updated));
      const next = withSnapshotQuotas(list, withAccount(list, updated));
      const isSuspended = disabled && !account.account.disabled;
      warning = allWarnings([
        lastAdministratorWarning(account, list, next),
        isSuspended && leftBehindWarning(account, credentialsMadeBy(list, account, this.#o.clock())),
      ]);
      return next;
    }, mode);
    return warning;
  }

  /** Ends an account's password, sessions and by default its second factor, and invites its person again. */
  async reset(
    name: string,
    { by, keepsSecondFactor }: { readonly by: string; readonly keepsSecondFactor?: boolean },
    mode: Mode,
  ): Promise<Invited> {
    let invited: Invited | undefined;
    await this.#o.writer.changeAccount(`Cannot reset user "${name}"`, (list, secretOf) => {
      const account = accountCalled(list, name);
      mode.guard?.check(settingsOf(account));
      const kept = keepsSecondFactor ? secretOf(account.id) : undefined;
      if (keepsSecondFactor && !kept) throw new VirtxError("conflict", msg`it has no second factor to keep`);
      const { text: code, hash } = newToken(account.id);
      const state = {
        ...this.#invited(hash, by, account.account.disabled),
        ...kept && { keepsSecondFactor },
      };
      invited = { account: { ...account, account: state }, code };
      const value = kept && JSON.stringify({ ...JSON.parse(kept), password: NO_PASSWORD });
      return { list: withTokens(list, withAccount(list, invited.account).tokens), id: account.id, value };
    }, mode);
    return invited as Invited;
  }

  /** @param name undefined for all accounts */
  async endSessions(name: string | undefined, mode: Mode): Promise<void> {
    const whose = name === undefined ? "all users" : `user "${name}"`;
    await this.#o.access.list.change(`Cannot end the sessions of ${whose}`, (list) => {
      const accounts = name === undefined ? accountsIn(list) : [accountCalled(list, name)];
      return accounts.map(withoutSessions).reduce(withAccount, list);
    }, mode);
  }

  /** @param keepsMade whether the tokens and invitations that its person has made stay valid */
  async delete(name: string, mode: Mode, keepsMade = false): Promise<Deleted> {
    let deleted: Deleted | undefined;
    await this.#o.writer.changeAccount(`Cannot delete user "${name}"`, (list) => {
      const account = accountCalled(list, name);
      guardedEdit(mode, USERS.name, settingsOf(account), () => undefined);
      const ended = endCredential(list, account, this.#o.clock(), keepsMade);
      const next = withSnapshotQuotas(list, ended.list);
      const warning = allWarnings([lastAdministratorWarning(account, list, next), ended.warning]);
      deleted = { id: account.id, made: ended.made, warning };
      return { list: next, id: account.id, value: undefined };
    }, mode);
    const result = deleted as Deleted;
    if (!mode.isDryRun) await this.#o.records.delete(result.id);
    return result;
  }

  /** See {@link changePolicy}. */
  async setPolicy(changes: LoginPolicyOptions, mode: Mode): Promise<MessageLike | undefined> {
    return await changePolicy(this.#o.access.list, changes, mode);
  }

  #invited(hash: string, invitedBy: string, disabled: boolean | undefined): AccountState {
    const invitation = { hash, expires: this.#o.clock() + INVITATION_MS };
    return { ...newEpoch(), invitation, invitedBy, ...disabled && { disabled } };
  }
}

/** Sessions end when an account is disabled, so that enabling it does not bring them back. */
function withStatus(account: Account, disabled: boolean | undefined): Account {
  if (disabled === undefined || disabled === Boolean(account.account.disabled)) return account;
  return withoutSessions({ ...account, account: { ...account.account, disabled: disabled || undefined } });
}
