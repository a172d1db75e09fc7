// SPDX-License-Identifier: GPL-2.0-or-later
/** Reports the strongest sign of a stolen password: wrong codes in a row that come with it. */
import type { Health } from "../../../diagnostics/health.ts";
import { msg } from "../../../model/message.ts";
import { USERS } from "../model/kinds.ts";
import { FREE_FAILURES } from "../model/wrong_codes.ts";
import type { Account } from "./account.ts";
import { isLocked, type LoginRecord } from "./login_record.ts";
import type { LoginRecords } from "./login_records.ts";

/** The record with only the wrong codes that count now. A reset gives its invitation a count of its own. */
export function sinceReset({ account: { invitation } }: Account, record: LoginRecord): LoginRecord {
  if (!invitation || record.failures.invitation === invitation.expires) return record;
  return { ...record, failures: { count: 0, at: 0, invitation: invitation.expires } };
}

export class WrongCodeWatch {
  readonly #records: Pick<LoginRecords, "lastKnown">;
  readonly #health: Health;
  #reported: ReadonlySet<string> = new Set();

  constructor(records: Pick<LoginRecords, "lastKnown">, health: Health) {
    this.#records = records;
    this.#health = health;
  }

  /** Every host does this, from its cache, so the problem outlasts the host that has seen the attempts. */
  async review(accounts: readonly Account[]): Promise<void> {
    const reported = new Set<string>();
    for (const account of accounts.filter(({ account }) => !account.disabled)) {
      const record = sinceReset(account, await this.#records.lastKnown(account.id));
      const { count, address = "an unknown address" } = record.failures;
      if (count <= FREE_FAILURES) continue;
      const first = account.account.invitation ? msg`its invitation` : msg`its right password`;
      const lock = isLocked(record) ? msg`; only a recovery code or a reset opens it now` : msg``;
      const cause = `wrong codes ${account.id}`;
      reported.add(cause);
      this.#health.report(cause, {
        code: "login_codes_wrong",
        subject: `object:${USERS.name}/${account.name}`,
        reason: msg`account "${account.name}" got ${count} wrong codes in a row with ${first}, the last one
          from ${address}${lock}`,
      });
    }
    for (const cause of this.#reported.difference(reported)) this.#health.clear(cause);
    this.#reported = reported;
  }
}
