// SPDX-License-Identifier: GPL-2.0-or-later
/** The kinds of object in the access list for guardedEdit. */
import { holderWidenings } from "../../../model/access/widening.ts";
import type { LoginPolicyOptions, UserAccount } from "../../../model/api.gen.ts";
import { type Effect, widening } from "../../../model/effect.ts";

export const USERS = { name: "users", called: "the user", widenings: userWidenings } as const;
export const LOGIN_POLICY = {
  name: "login-policy",
  called: "the login policy",
  widenings: policyWidenings,
} as const;

type UserSettings = Pick<UserAccount, "name" | "role" | "scope" | "team" | "disabled">;
type StoredSettings = UserSettings & { readonly account: Pick<UserAccount, "disabled"> };

/** What an administrator sets. If-Match and the audit log see only this, so a login changes no ETag. */
export function settingsOf({ name, role, scope, team, account }: StoredSettings): UserSettings {
  return {
    name,
    role,
    ...scope && { scope },
    ...team && { team },
    ...account.disabled && { disabled: true },
  };
}

/** An account that is enabled gets its whole role back. */
function userWidenings(before: unknown, after: unknown): readonly Effect[] {
  const user = after as UserSettings | undefined;
  const isEnabled = Object(before).disabled && user && !user.disabled;
  return isEnabled
    ? [widening(`user:${user.name}`, "role", user.role)]
    : holderWidenings("user")(before, after);
}

function policyWidenings(before: unknown, after: unknown): readonly Effect[] {
  const [had, has] = [before, after] as [LoginPolicyOptions, LoginPolicyOptions];
  const required = had.sso_second_factor ?? [];
  const accepted = has.sso_second_factor ?? [];
  const acceptsMore = accepted.length === 0 || accepted.some((value) => !required.includes(value));
  return [
    ...had.second_factor && !has.second_factor ? [widening("", "web-ui", "")] : [],
    ...had.reauthentication && !has.reauthentication ? [widening("", "granting", "")] : [],
    ...required.length > 0 && acceptsMore ? [widening("sso", "sso-login", "")] : [],
  ];
}
