// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Accounts: people log in with a password and a TOTP code, at any host.
 *
 * An account is an entry of the access list like a token, so roles, scopes, quotas and revocation apply to it
 * unchanged (server/account.ts). Its password hash and seed are among the cluster's secrets. Administrators
 * invite people (server/users.ts), who enrol and log in (server/logins.ts). A login yields a signed token
 * (server/session_tokens.ts), and needs neither a CA holder nor the shared storage (server/login_records.ts).
 * People replace their own factors (server/own_factors.ts). What they leave behind is in server/departure.ts.
 */
import { requireSecured } from "../../api/routes/cluster/tokens.ts";
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { policyIn } from "./model/policy.ts";
import { addRecordExchange, exchangeRecord } from "./routes/login_records.ts";
import { addLoginOperations } from "./routes/logins.ts";
import { addOwnAccountOperations, signOut } from "./routes/own_account.ts";
import type { AccountService } from "./routes/service.ts";
import { addUserOperations } from "./routes/users.ts";
import type { Accounts } from "./server/accounts.ts";

const UPKEEP_MS = 10_000;

export const accountsFeature: ServerFeature<AccountService> = {
  open(host) {
    const { access, secrets: { stored: secrets } } = host.core;
    const { every, context: { credentials } } = host;
    const secured = access && secrets && credentials && { access, secrets, credentials };
    let opened: Accounts | undefined;
    const accounts = once(async () => {
      const core = requireSecured(secured, "use accounts");
      const { openAccounts } = await import("./server/accounts.ts");
      return opened = openAccounts(
        host,
        core,
        async (record) => await exchangeRecord(await host.api, record),
      );
    });
    const hasAccounts = (): boolean => access?.tokens.some(({ account }) => account) ?? false;
    access?.useSessions({
      userOf: (text) => opened?.tokens.userOf(text),
      learn: async (text) => await (await accounts()).tokens.learn(text),
    });
    host.apiPorts.signOut = async (exchange) => await signOut(await host.api, exchange);
    if (secured) {
      every(UPKEEP_MS, "record logins", async () => {
        if (opened || hasAccounts()) await (await accounts()).upkeep();
      });
    }
    return {
      accounts,
      policy: () => ({ accounts: hasAccounts(), ...policyIn(access?.list.current) }),
    };
  },

  addRoutes(api, service) {
    addUserOperations(api, service);
    addLoginOperations(api, service);
    addOwnAccountOperations(api, service);
    addRecordExchange(api, service);
  },
};
