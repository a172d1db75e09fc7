// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What people change about their own logins. Each change needs the password and a code, since a session may
 * be stolen. They throw as FactorCheck.confirm and SharedList.change.
 */
import type { AccessControl } from "../../../access/access_control.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import type { SecretWriter } from "../../../secrets/secret_writer.ts";
import type { Clock } from "../../../std/clock.ts";
import { type Account, accountCalled, type AccountSecret, withAccount, withoutSessions } from "./account.ts";
import type { Caller, FactorCheck, Factors } from "./factors.ts";
import type { LoginRecords } from "./login_records.ts";
import { newRecoveryCodes, recoveryId, stepOfFirstCode } from "./passcodes.ts";
import { hashPassword } from "./passwords.ts";

export interface OwnFactorsOptions {
  readonly access: Pick<AccessControl, "list">;
  readonly writer: Pick<SecretWriter, "changeAccount">;
  readonly check: FactorCheck;
  readonly records: Pick<LoginRecords, "lastKnown" | "change">;
  readonly clock: Clock;
}

export class OwnFactors {
  readonly #o: OwnFactorsOptions;

  constructor(options: OwnFactorsOptions) {
    this.#o = options;
  }

  /** Ends all sessions too. */
  async changePassword(own: Account, factors: Factors, next: string, caller: Caller): Promise<void> {
    await this.#o.check.requireGoodPassword("new_password", next, own);
    const proven = await this.#o.check.confirm(own, factors, caller);
    const password = await hashPassword(next);
    await this.#store("Cannot change the password", proven, { password }, withoutSessions);
  }

  /** Ends all sessions too, since the old phone may have one. The recovery codes stay. */
  async replaceAuthenticator(
    own: Account,
    factors: Factors,
    next: { readonly seed: string; readonly passcode: string },
    caller: Caller,
  ): Promise<void> {
    const { access, check, records, clock } = this.#o;
    // This comes first, so that a typing error does not cost a recovery code.
    const step = stepOfFirstCode("new_passcode", next, clock(), access.list.current.loginRules?.strictCodes);
    const proven = await check.confirm(own, factors, caller);
    await this.#store("Cannot replace the authenticator app", proven, { seed: next.seed }, withoutSessions);
    await records.change(own.id, (record) => ({ ...record, step: Math.max(step, record.step) }));
  }

  /** Returns the new codes, which replace all earlier ones. */
  async renewRecoveryCodes(own: Account, factors: Factors, caller: Caller): Promise<readonly string[]> {
    const proven = await this.#o.check.confirm(own, factors, caller);
    const { codes, hashes } = newRecoveryCodes();
    await this.#store("Cannot renew the recovery codes", proven, { recovery: hashes }, (account) => account);
    return codes;
  }

  async recoveryCodesLeft(account: Account): Promise<number> {
    const { recovery: used } = await this.#o.records.lastKnown(account.id);
    const secret = await this.#o.check.secretOf(account);
    return secret?.recovery.filter((hash) => !used.includes(recoveryId(hash))).length ?? 0;
  }

  async #store(
    what: string,
    proven: Account,
    changes: Partial<AccountSecret>,
    edit: (account: Account) => Account,
  ): Promise<void> {
    await this.#o.writer.changeAccount(what, (list, secretOf) => {
      const account = accountCalled(list, proven.id);
      const stored = secretOf(account.id);
      // Otherwise this would undo a reset.
      if (stored === undefined || account.account.epoch !== proven.account.epoch) {
        throw new VirtxError("conflict", msg`the account was changed at the same time`);
      }
      const value = JSON.stringify({ ...JSON.parse(stored), ...changes });
      return { list: withAccount(list, edit(account)), id: account.id, value };
    });
  }
}
