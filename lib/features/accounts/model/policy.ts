// SPDX-License-Identifier: GPL-2.0-or-later
import type { LoginPolicy } from "../../../model/api.gen.ts";

/** The part of the access list that has the policy. */
interface StoredPolicy {
  readonly requiresSecondFactor?: boolean | undefined;
  readonly loginRules?: {
    readonly reauthentication?: boolean | undefined;
    readonly strictCodes?: boolean | undefined;
    readonly ssoSecondFactor?: readonly string[] | undefined;
  } | undefined;
}

export const RULES_OFF = { reauthentication: false, strict_codes: false, sso_second_factor: [] } as const;

/** What If-Match and the audit log see. It leaves out the rules that are off. */
export function policyIn(
  { requiresSecondFactor, loginRules }: StoredPolicy = {},
): Omit<LoginPolicy, "accounts"> {
  return {
    second_factor: requiresSecondFactor ?? false,
    ...loginRules?.reauthentication && { reauthentication: true },
    ...loginRules?.strictCodes && { strict_codes: true },
    ...loginRules?.ssoSecondFactor && { sso_second_factor: loginRules.ssoSecondFactor },
  };
}

/** What each rule means as it is set. */
export function policySentences(policy: Omit<LoginPolicy, "accounts">): readonly string[] {
  const values = policy.sso_second_factor ?? [];
  return [
    policy.second_factor
      ? "The web UI requires a second factor, and refuses API tokens."
      : "The web UI also accepts API tokens, which have no second factor.",
    policy.reauthentication
      ? "Granting access needs a login to an account within the last five minutes, or root on a host."
      : "In a browser, granting access needs a login within the last five minutes. Programs need none.",
    policy.strict_codes
      ? "A code only works in its own 30 seconds."
      : "A code also works 30 seconds early or late.",
    values.length > 0
      ? `An SSO login needs ${values.join(" or ")} in its claim amr or acr.`
      : "An SSO login is not checked for a second factor.",
  ];
}
