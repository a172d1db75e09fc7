// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { rowButton } from "../../../page/remedies/kinds.ts";
import { OwnAccount } from "./own_account.tsx";
import { INVITE_USER, Users } from "./users.tsx";
import { STEPS } from "./first_steps.ts";

export const TABS: FeatureTabs = {
  firstSteps: STEPS,
  remedies: { "user reset": rowButton("Reset user", "access/users", "Reset") },
  tabs: [{
    path: "access/users",
    before: "access/sso",
    title: "Users",
    Screen: Users,
    command: "user list",
    keywords: "accounts people password 2FA TOTP second factor invite disable policy",
    forms: [[INVITE_USER, "user invite"]],
  }, {
    path: "settings/account",
    title: "My account",
    Screen: OwnAccount,
    command: "session list",
    keywords: "password sessions recovery codes new phone authenticator",
    needs: "account",
  }],
};
