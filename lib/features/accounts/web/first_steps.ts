// SPDX-License-Identifier: GPL-2.0-or-later
import { nameList } from "../../../cli/output/human.ts";
import { ask } from "../../../page/live/api.ts";
import { cluster } from "../../../page/live/store.ts";
import type { FirstStep } from "../../../page/parts/feature.ts";
import { createOwnAccount } from "./users.tsx";

export const STEPS: readonly FirstStep[] = [{
  id: "account",
  title: "Create your account",
  async check(signal) {
    if (cluster.link.isInsecure) return undefined;
    const { items } = await ask("GET /users", { signal });
    const administrators = items.filter(({ role, state }) => role === "admin" && state === "active");
    if (administrators.length > 0) {
      return { isDone: true, text: `${nameList(administrators)} can sign in with a password and a code.` };
    }
    // People who come from an identity provider need no account.
    if (await ask("GET /oidc", { signal }).then(() => true, () => false)) return undefined;
    return {
      isDone: false,
      text: "Sign in with a password and a second factor, instead of a token that expires.",
      offers: [{ label: "Create account", may: "admin", run: () => createOwnAccount(items) }],
    };
  },
}];
