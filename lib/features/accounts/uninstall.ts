// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";
import { CONTROLS_CAPABILITY } from "./model/kinds.ts";

export const ACCOUNTS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "0.6.0",
    kind: "obstacle",
    what: "Disabled accounts",
    capabilities: [CONTROLS_CAPABILITY],
    effect: "0.6.0 lets them log in.",
    todo: "Delete or reset them.",
    find: (host) => host.ifSecured("GET /users", (users) => namesOf(users, ({ disabled }) => disabled)),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Rules for logins",
    effect: "0.6.0 drops them. It also lets the link of `--keep-second-factor` replace both factors.",
    find: (host) =>
      host.ifSecured("GET /login/policy", (policy) => [
        ...policy.reauthentication ? ["reauthentication"] : [],
        ...policy.strict_codes ? ["strict codes"] : [],
        ...policy.sso_second_factor?.length ? ["the second factor of SSO"] : [],
      ]),
  },
  {
    matters: "0.5.0",
    kind: "obstacle",
    what: "Accounts, while this host holds the CA",
    effect: "0.5.0 erases them, and the requirement of a second factor.",
    todo: "Hand the CA to hosts that stay upgraded with `virtx ca set`, which rotates it. If all hosts go " +
      "back, delete the accounts.",
    find: async (host) => await host.holdsCa() ? namesOf(await host.get("GET /users")) : [],
  },
  {
    matters: "0.5.0",
    kind: "warning",
    what: "Accounts",
    effect: "0.5.0 refuses their logins, and accepts API tokens in browsers.",
    find: (host) => host.ifSecured("GET /users", namesOf),
  },
];
