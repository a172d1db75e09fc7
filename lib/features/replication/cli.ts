// SPDX-License-Identifier: GPL-2.0-or-later
import { withDryRun } from "../../cli/commands/dry_run.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";
import { REMOTE_COMMANDS, REPLICA_COMMANDS, VM_COMMANDS } from "./cli/commands.ts";

export const REPLICATION_CLI: CliFeature = {
  nouns: [{
    name: "remote",
    summary: "Other clusters, to which VMs are replicated",
    commands: REMOTE_COMMANDS,
    before: "image",
  }, {
    name: "replica",
    summary: "Copies of VMs in another cluster; make one with vm replicate",
    commands: REPLICA_COMMANDS,
    before: "image",
  }],
  commands: VM_COMMANDS.map((command) => ({ ...withDryRun(command), before: "vm disks" })),
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
};
