// SPDX-License-Identifier: GPL-2.0-or-later
/** Judges passwords and codes: those that a person gives at a login, and new passwords. */
import type { AccessControl } from "../../../access/access_control.ts";
import { newTokenId } from "../../../access/token.ts";
import { invalidRequest } from "../../../http/body.ts";
import { normalLoginName } from "../../../model/access/login_name.ts";
import { SESSION_MS } from "../../../model/access/principal.ts";
import { ACCOUNT_SECRET } from "../../../model/access/secret.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import type { ClusterSecrets } from "../../../secrets/cluster_secrets.ts";
import type { Clock } from "../../../std/clock.ts";
import { once } from "../../../std/once.ts";
import { passwordProblem } from "../model/password_rules.ts";
import { type Account, AccountSecret, accountTypedAs, isActive } from "./account.ts";
import { afterAttempt, type LoginRecord, type Session } from "./login_record.ts";
import type { LoginRecords } from "./login_records.ts";
import { readPasscode, recoveryId } from "./passcodes.ts";
import { isPassword, NO_PASSWORD } from "./passwords.ts";
import type { LoginThrottle } from "./throttle.ts";
import { sinceReset } from "./wrong_codes.ts";

/** No account has this epoch, so a session with it only records that a code was used. */
const NO_EPOCH = "";

export interface FactorCheckOptions {
  readonly access: Pick<AccessControl, "list" | "learnHolders">;
  readonly secrets: Pick<ClusterSecrets, "reveal">;
  readonly records: Pick<LoginRecords, "change">;
  readonly throttle: LoginThrottle;
  readonly hostUuid: string;
  readonly hostNames: () => readonly string[];
  readonly clock: Clock;
}

/** Where a request comes from. */
export interface Caller extends Pick<Session, "address" | "client"> {
  readonly signal?: AbortSignal;
  /** Tells the audit log what the answer must not reveal. */
  readonly audit?: (note: string) => void;
}

export interface Factors {
  readonly password: string;
  readonly passcode: string;
}

/** An account as it was when its person gave both factors. */
export interface Proven {
  readonly account: Account;
  readonly session: Session;
}

export class FactorCheck {
  readonly #o: FactorCheckOptions;
  readonly #guessable = once(async () => new (await import("./guessable_passwords.ts")).GuessablePasswords());

  constructor(options: FactorCheckOptions) {
    this.#o = options;
  }

  /** Begins a session. Undefined if anything is wrong. @throws VirtxError too_many_requests */
  logIn(name: string, factors: Factors, caller: Caller): Promise<Proven | undefined> {
    return this.#prove(name, factors, caller, true);
  }

  /** For a change by somebody who is logged in. @throws VirtxError denied, too_many_requests */
  async confirm(own: Account, factors: Factors, caller: Caller): Promise<Account> {
    const proven = await this.#prove(own.name, factors, caller, false);
    if (proven?.account.id === own.id) return proven.account;
    // Not "unauthenticated", which would make clients discard the session.
    throw new VirtxError("denied", msg`The password or the code is wrong, or the code was used`);
  }

  /** For an invitation that only replaces the password. @throws VirtxError invalid, too_many_requests */
  async confirmCode(invited: Account, passcode: string, caller: Caller): Promise<void> {
    const used = await this.#o.throttle.run(caller.address, normalLoginName(invited.name), async () => {
      const secret = await this.secretOf(invited);
      const session = { ...this.newSession(invited, caller), epoch: NO_EPOCH };
      return secret && await this.#useCode(invited, secret, passcode, session);
    });
    if (!used) throw invalidRequest([fieldIssue("passcode", msg`is wrong, or was used`)]);
  }

  /** @throws VirtxError invalid, for this field */
  async requireGoodPassword(field: string, password: string, { name, team }: Account): Promise<void> {
    const problem = passwordProblem(password, name);
    if (problem) throw invalidRequest([fieldIssue(field, safe(problem))]);
    if (!(await this.#guessable()).has(password, [name, team ?? "", ...this.#o.hostNames()])) return;
    const why = msg`is too common, or too easy to guess; try several unrelated words`;
    throw invalidRequest([fieldIssue(field, why)]);
  }

  /** If there is none, another one is decrypted, so that neither the time nor an error shows that. */
  async secretOf(account: Account | undefined): Promise<AccountSecret | undefined> {
    const name = ACCOUNT_SECRET + account?.id;
    const found = await this.#o.secrets.reveal((items) =>
      items.find((item) => item.name === name) ?? items.find((item) => item.name.startsWith(ACCOUNT_SECRET))
    ).catch((cause) => {
      if (!(cause instanceof VirtxError)) throw cause;
      throw new VirtxError("unavailable", msg`This host cannot check logins now; try another one`, { cause });
    });
    return found?.item.name === name ? AccountSecret.parse(JSON.parse(found.value)) : undefined;
  }

  newSession({ account: { epoch } }: Account, { address, client }: Caller): Session {
    const began = this.#o.clock();
    const host = this.#o.hostUuid;
    return { id: newTokenId(), epoch, began, expires: began + SESSION_MS, host, address, client };
  }

  #prove(name: string, factors: Factors, caller: Caller, isLogin: boolean): Promise<Proven | undefined> {
    const { access, throttle } = this.#o;
    return throttle.run(caller.address, normalLoginName(name), async () => {
      // The account may have been enrolled, reset or deleted at another host a moment ago.
      await access.learnHolders();
      const account = accountTypedAs(access.list.current, name);
      const secret = await this.secretOf(account);
      const isRight = await isPassword(factors.password, secret?.password ?? NO_PASSWORD, caller.signal);
      if (!account || !secret || !isRight) return undefined;
      if (!isActive(account)) {
        caller.audit?.("the password was right, but the account is disabled");
        return undefined;
      }
      const attempt = { ...this.newSession(account, caller), ...!isLogin && { epoch: NO_EPOCH } };
      const session = await this.#useCode(account, secret, factors.passcode, attempt);
      if (!session) caller.audit?.("the password was right, but the code was not accepted");
      return session && { account, session };
    });
  }

  /** Returns the session as it was recorded, or undefined if the code is not accepted. */
  async #useCode(
    account: Account,
    secret: AccountSecret,
    passcode: string,
    session: Session,
  ): Promise<Session | undefined> {
    const { access, records, clock } = this.#o;
    const isStrict = access.list.current.loginRules?.strictCodes;
    const proof = readPasscode(passcode, secret, clock(), isStrict);
    const { sessions } = await records.change(account.id, (stored) => {
      const record = sinceReset(account, isStrict ? withoutDoubtfulCodes(stored, secret) : stored);
      return afterAttempt(record, proof, session);
    });
    return sessions.find(({ id }) => id === session.id);
  }
}

/** An enrolment records a session. So a record without any was lost, and with it which codes were used. */
function withoutDoubtfulCodes(record: LoginRecord, { recovery }: AccountSecret): LoginRecord {
  return record.sessions.length > 0 ? record : { ...record, recovery: recovery.map(recoveryId) };
}
