// SPDX-License-Identifier: GPL-2.0-or-later
import { given } from "../../std/given.ts";
import type { ObjectApi } from "./objects.ts";

export const NETWORK: Partial<ObjectApi> = {
  complete: ({ driver = "overlay", ...fields }, _, { mtu, subnet, subnet6 } = {}) => ({
    driver,
    nat: driver === "overlay",
    guard: true,
    ...given({ mtu, subnet, subnet6 }), // what the cluster has chosen
    ...fields,
  }),
};

export const FIREWALL: Partial<ObjectApi> = {
  // YAML reads a single port as a number.
  complete: ({ rules = [], ...fields }) => ({
    ...fields,
    rules: Array.isArray(rules)
      ? rules.map((rule) => rule?.ports ? { ...rule, ports: [rule.ports].flat().map(String) } : rule)
      : rules,
  }),
};
