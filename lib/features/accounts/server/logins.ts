// SPDX-License-Identifier: GPL-2.0-or-later
/** How people get and end sessions: by an invitation, or by a login. */
import type { AccessControl } from "../../../access/access_control.ts";
import { userNameOf } from "../../../access/token.ts";
import { invalidRequest } from "../../../http/body.ts";
import type { EnrolmentOffer } from "../../../model/api.gen.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { mention, msg } from "../../../model/message.ts";
import type { SecretWriter } from "../../../secrets/secret_writer.ts";
import type { Clock } from "../../../std/clock.ts";
import {
  type Account,
  accountCalled,
  accountInvitedBy,
  type AccountSecret,
  accountsIn,
  isLive,
  newEpoch,
  withAccount,
  withoutSessions,
} from "./account.ts";
import type { Caller, FactorCheck, Factors, Proven } from "./factors.ts";
import { type Session, withSession } from "./login_record.ts";
import type { LoginRecords } from "./login_records.ts";
import { newRecoveryCodes, newSeed, stepOfFirstCode } from "./passcodes.ts";
import { hashPassword } from "./passwords.ts";
import type { SessionTokens } from "./session_tokens.ts";

/** Every host reads the access list all the time. A person who ends more sessions than this ends all. */
const ENDED_MAX = 64;

export interface LoginsOptions {
  readonly access: Pick<AccessControl, "list" | "learnHolders">;
  readonly writer: Pick<SecretWriter, "changeAccount">;
  readonly check: FactorCheck;
  readonly records: LoginRecords;
  readonly tokens: Pick<SessionTokens, "issue">;
  readonly clusterUuid: string;
  readonly clock: Clock;
}

export interface Login extends Proven {
  readonly token: string;
}

interface Enrolment extends Factors {
  readonly invitation: string;
  /** Undefined if the account keeps its second factor. */
  readonly seed?: string | undefined;
}

export class Logins {
  readonly #o: LoginsOptions;

  constructor(options: LoginsOptions) {
    this.#o = options;
  }

  /** Offers a seed to the holder of an invitation. Nothing is stored. @throws VirtxError unauthenticated */
  async prepare(invitation: string): Promise<EnrolmentOffer> {
    const invited = await this.#invitedBy(invitation);
    if (!invited.account.keepsSecondFactor) return this.offerSeed(invited);
    return { name: invited.name, seed: "", uri: "", keeps_second_factor: true };
  }

  offerSeed({ name }: Account): EnrolmentOffer {
    // Somebody with accounts in several clusters has to tell their entries apart.
    return { name, ...newSeed(name, `virtxd ${this.#o.clusterUuid.slice(0, 8)}`) };
  }

  /** Uses an invitation up, and begins a session. @throws VirtxError unauthenticated, invalid */
  async enrol(
    enrolment: Enrolment,
    caller: Caller,
  ): Promise<Login & { readonly recoveryCodes: readonly string[] }> {
    const { writer, check, records, tokens, clock } = this.#o;
    const invited = await this.#invitedBy(enrolment.invitation);
    await check.requireGoodPassword("password", enrolment.password, invited);
    const { factor, codes = [], step } = await this.#secondFactorOf(invited, enrolment, caller);
    const password = await hashPassword(enrolment.password);
    const state = newEpoch();
    await writer.changeAccount("Cannot set up the account", (list, secretOf) => {
      const account = { ...accountInvitedBy(list, enrolment.invitation, clock()), account: state };
      const secret = { ...factor ?? JSON.parse(secretOf(account.id) ?? "{}"), password };
      return { list: withAccount(list, account), id: account.id, value: JSON.stringify(secret) };
    });
    const account = { ...invited, account: state };
    const session = check.newSession(account, caller);
    await records.change(account.id, (record) => {
      // The wrong codes came with a password that no longer exists.
      const failures = { count: 0, at: 0 };
      return withSession({ ...record, failures, step: step ?? record.step }, session);
    });
    return { account, session, token: await tokens.issue(account, session), recoveryCodes: codes };
  }

  /** @throws VirtxError unauthenticated, with one message for all causes; too_many_requests */
  async logIn(name: string, factors: Factors, caller: Caller): Promise<Login> {
    const proven = await this.#o.check.logIn(name, factors, caller);
    if (proven) return { ...proven, token: await this.#o.tokens.issue(proven.account, proven.session) };
    throw new VirtxError(
      "unauthenticated",
      msg`The name, the password or the code is wrong, or the code was used`,
    );
  }

  /** The account of an authenticated user. @throws VirtxError no_such_user for all other users */
  accountOf(userName: string): Account {
    const found = accountsIn(this.#o.access.list.current).find((one) => userNameOf(one) === userName);
    if (found) return found;
    throw new VirtxError("no_such_user", msg`You are not logged in to an account`);
  }

  async sessionsOf(account: Account): Promise<readonly Session[]> {
    const { sessions } = await this.#o.records.of(account.id);
    return sessions.filter((session) => isLive(account, session, this.#o.clock()));
  }

  /** @param id undefined for all sessions @throws VirtxError not_found */
  async endSession(own: Account, id: string | undefined, mode: Mode = {}): Promise<void> {
    const { access, clock } = this.#o;
    const session = id === undefined ? undefined : (await this.sessionsOf(own)).find((one) => one.id === id);
    if (id !== undefined && !session) {
      throw new VirtxError("not_found", msg`You have no session "${mention.value(id)}"`);
    }
    await access.list.change("Cannot end the session", (list) => {
      const account = accountCalled(list, own.id);
      const { account: state } = account;
      const ended = state.ended?.filter(({ expires }) => clock() < expires) ?? [];
      if (!session || ended.length >= ENDED_MAX) return withAccount(list, withoutSessions(account));
      const next = { ...state, ended: [...ended, { id: session.id, expires: session.expires }] };
      return withAccount(list, { ...account, account: next });
    }, mode);
  }

  async #invitedBy(invitation: string): Promise<Account> {
    const { access, clock } = this.#o;
    await access.learnHolders();
    return accountInvitedBy(access.list.current, invitation, clock());
  }

  /** Checks the code of an enrolment. Returns the new second factor, or nothing if the old one stays. */
  async #secondFactorOf(
    invited: Account,
    { seed, passcode }: Enrolment,
    caller: Caller,
  ): Promise<
    { factor?: Pick<AccountSecret, "seed" | "recovery">; codes?: readonly string[]; step?: number }
  > {
    const { access, check, clock } = this.#o;
    if (invited.account.keepsSecondFactor) {
      if (seed) throw invalidRequest([fieldIssue("seed", msg`must be left out: the account keeps its own`)]);
      await check.confirmCode(invited, passcode, caller);
      return {};
    }
    if (!seed) throw invalidRequest([fieldIssue("seed", msg`is required`)]);
    const isStrict = access.list.current.loginRules?.strictCodes;
    const step = stepOfFirstCode("passcode", { seed, passcode }, clock(), isStrict);
    const { codes, hashes } = newRecoveryCodes();
    return { factor: { seed, recovery: hashes }, codes, step };
  }
}
