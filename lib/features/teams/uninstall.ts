// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";

export const TEAMS_DEPENDENCIES: readonly Dependency[] = [{
  matters: "0.5.0",
  kind: "obstacle",
  what: "Teams, while this host holds the CA",
  effect: "0.5.0 erases them. Their tokens and SSO groups keep a copy of the scope, but lose the images.",
  todo: "Hand the CA to hosts that stay upgraded with `virtx ca set`, which rotates it. If all hosts go " +
    "back, delete the teams.",
  find: async (host) => await host.holdsCa() ? namesOf(await host.get("GET /teams")) : [],
}];
