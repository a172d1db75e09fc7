// SPDX-License-Identifier: GPL-2.0-or-later
import { SELECTOR_FLAG, VMS, WAIT_FLAGS, YES_FLAG } from "../../cli/commands/common.ts";
import { SCOPE_FLAGS } from "../../cli/commands/token.ts";
import type { Argument, Command } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

const runner = (name: "set" | "list" | "remove"): Command["load"] => async () => ({
  run: (await import("./cli/teams.ts"))[name],
});

const TEAM: Argument = { name: "team", summary: "The name of the team", kind: "word" };

export const TEAMS_CLI: CliFeature = {
  nouns: [{
    name: "team",
    before: "token",
    summary: "One scope, quota and set of images for several users",
    commands: [
      {
        path: ["team", "set"],
        derives: { verbs: ["create", "update", "get"], what: "team", missing: "no_such_team" },
        summary: "Create or change a team",
        description: "Its VMs are those with the tag team=NAME, unless you give another. Accounts, tokens " +
          "and SSO groups join it with --team. Flags that you omit keep their values.",
        arguments: [TEAM],
        flags: [
          ...SCOPE_FLAGS,
          { name: "reset-scope", summary: "Remove its grants and quotas, except those that you give now" },
          { name: "adopt", summary: "Accept the VMs and data that already have its tag" },
        ],
        examples: [{
          command: "virtx team set blue --max-vms 10",
          summary: "A team that sees only its own VMs",
        }],
        load: runner("set"),
      },
      {
        path: ["team", "list"],
        summary: "List the teams",
        examples: [{ command: "virtx team list", summary: "With their members" }],
        load: runner("list"),
      },
      {
        path: ["team", "delete"],
        summary: "Delete a team that has no members",
        description: "Its VMs and images stay.",
        arguments: [TEAM],
        examples: [{ command: "virtx team delete blue", summary: "After its last member has left" }],
        load: runner("remove"),
      },
    ],
  }],
  commands: [{
    path: ["vm", "hand-over"],
    before: "vm modernize",
    summary: "Give VMs to a team",
    description: "Their snapshots, backups and detached disks go with them, and other teams lose access. " +
      "It shows what else changes, and asks first.",
    safety: "confirming",
    arguments: [VMS],
    flags: [
      { name: "team", value: "<team>", summary: "The team that gets them" },
      SELECTOR_FLAG,
      { name: "dry-run", summary: "Only show what would change" },
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{
      command: "virtx vm hand-over web1 --team blue --dry-run",
      summary: "See what goes with it",
    }],
    load: () => import("./cli/hand_over.ts"),
  }],
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
};
