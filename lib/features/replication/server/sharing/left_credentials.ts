// SPDX-License-Identifier: GPL-2.0-or-later
/** Up to 0.6, a visitor could create tokens and accounts, which outlast the visit. */
import type { StoredToken } from "../../../../access/signed_list.ts";
import type { Health } from "../../../../diagnostics/health.ts";
import { listed } from "../../../../std/listed.ts";
import { isVisitorName } from "../../model/sharing.ts";

const CAUSE = "credentials of visitors";
const LISTED_MAX = 20;

/** Lists them in a problem, for as long as there are any. */
export function reportLeftCredentials(tokens: readonly StoredToken[], health: Health): void {
  const left = tokens.filter(({ by }) => isVisitorName(by));
  if (left.length === 0) return void health.clear(CAUSE);
  const names = left.map(({ name, account, by }) => `${account ? "user" : "token"} "${name}" (by ${by})`);
  // An account that is in use may be a colleague's, and does not expire.
  const areInUse = left.every(({ account }) => account && !account.invitation);
  health.report(CAUSE, {
    code: "visitor_credentials",
    subject: "cluster",
    reason: `visitors from a remote have created ${listed(names, LISTED_MAX)}`,
    causes: names.map((name) => ({ key: name, reason: `a visitor from a remote has created ${name}` })),
    ...areInUse && { severity: "info" },
  });
}
