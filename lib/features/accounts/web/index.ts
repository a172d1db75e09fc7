// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";
import { invitationIn } from "./invitation_link.ts";

export const ACCOUNTS_WEB: WebFeature = {
  signIn: async () => (await import("./sign_in.tsx")).SignIn,
  isSignInLink: (hash) => invitationIn(hash) !== undefined,
  load: async () => (await import("./tabs.ts")).TABS,
};
