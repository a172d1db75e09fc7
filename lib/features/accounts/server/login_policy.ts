// SPDX-License-Identifier: GPL-2.0-or-later
/** The cluster's rules for logins, as the API has them. */
import type { AccessControl } from "../../../access/access_control.ts";
import type { AccessList } from "../../../access/signed_list.ts";
import type { LoginPolicyOptions } from "../../../model/api.gen.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { type MessageLike, msg } from "../../../model/message.ts";
import { given } from "../../../std/given.ts";
import { LOGIN_POLICY } from "../model/kinds.ts";
import { policyIn } from "../model/policy.ts";
import { accountsIn, isActive } from "./account.ts";
import { hasAdministrator } from "./departure.ts";

/** Omitted rules stay. Returns a warning if one that is turned on leaves no way for an administrator. */
export async function changePolicy(
  shared: AccessControl["list"],
  changes: LoginPolicyOptions,
  mode: Mode,
): Promise<MessageLike | undefined> {
  await shared.change("Cannot change the login policy", (list) => {
    const before = policyIn(list);
    const next = guardedEdit(mode, LOGIN_POLICY.name, before, () => ({ ...before, ...given(changes) }));
    const loginRules = {
      ...list.loginRules,
      reauthentication: next.reauthentication || undefined,
      strictCodes: next.strict_codes || undefined,
      ssoSecondFactor: next.sso_second_factor?.length ? next.sso_second_factor : undefined,
    };
    return { ...list, requiresSecondFactor: next.second_factor || undefined, loginRules };
  }, mode);
  return warningFor(shared.current, changes);
}

function warningFor(list: AccessList, changes: LoginPolicyOptions): MessageLike | undefined {
  if (changes.reauthentication && !accountsIn(list).some((one) => one.role === "admin" && isActive(one))) {
    return msg`no administrator has an account yet, so only root on a host can manage users and tokens`;
  }
  if (!changes.second_factor || hasAdministrator(list)) return undefined;
  return "no administrator has an account yet, so only the links of virtx ui on a host lead into the web UI";
}
