// SPDX-License-Identifier: GPL-2.0-or-later
/** Which of the stricter rules for logins are on. Each is a setting, since it can break a program. */
import type { LoginPolicy } from "../../../model/api.gen.ts";

export interface LoginRule {
  /** Its field in the login policy. */
  readonly name: string;
  readonly meaning: string;
  readonly state: "on" | "off" | "unknown";
}

const MEANINGS = {
  second_factor: "The web UI refuses API tokens",
  reauthentication: "Granting access needs a recent login",
  strict_codes: "A code only works in its own 30 seconds",
  sso_second_factor: "An SSO login needs a second factor",
} as const;

/** @param policy undefined if it is not known */
export function loginRulesOf(policy: LoginPolicy | undefined): readonly LoginRule[] {
  return Object.entries(MEANINGS).map(([name, meaning]) => {
    const value = policy?.[name as keyof typeof MEANINGS];
    const isOn = Array.isArray(value) ? value.length > 0 : value;
    return { name, meaning, state: !policy ? "unknown" : isOn ? "on" : "off" };
  });
}
