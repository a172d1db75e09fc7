// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";

export const CA_COMMANDS: readonly Command[] = [
  {
    path: ["ca", "status"],
    synonyms: ["ca get"],
    summary: "Show the CA's holders, expiry and backup",
    description: "Works on any host of a secure cluster, also while no holder is up.",
    examples: [{ command: "virtx ca status", summary: "Who can sign, and for how long" }],
    load: () => import("../run/cluster/ca_status.ts"),
  },
  {
    path: ["ca", "set"],
    synonyms: ["ca update"],
    summary: "Choose the hosts that hold the CA key",
    description:
      "Any one holder can change tokens and secrets, admit and remove hosts, and renew certificates. " +
      "Dropping a holder starts a CA rotation, as virtx cluster recertify does.",
    arguments: [{ name: "host", summary: "All holders", kind: "host", many: true, optional: true }],
    flags: [{
      name: "auto",
      summary: "Keep the present holders, and add hosts whenever there are fewer than three",
    }],
    examples: [
      { command: "virtx ca set --auto", summary: "Once, for a cluster that an earlier version created" },
      { command: "virtx ca set virt1 virt2", summary: "Exactly these hosts" },
    ],
    load: () => import("../run/cluster/ca_set.ts"),
  },
];
