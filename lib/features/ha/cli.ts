// SPDX-License-Identifier: GPL-2.0-or-later
import { withDryRun } from "../../cli/commands/dry_run.ts";
import { HA_COMMANDS, SIMULATE_COMMAND } from "./cli/commands.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";
import { FENCING_COMMANDS, STORAGE_FENCE_COMMAND } from "./cli/fence_commands.ts";

export const HA_CLI: CliFeature = {
  nouns: [{
    name: "ha",
    summary: "High availability: automatic failover and restart of VMs",
    commands: HA_COMMANDS.map(withDryRun),
    before: "operation",
  }],
  commands: [
    ...FENCING_COMMANDS.map((command) => ({ ...command, before: "host mapping set" })),
    { ...STORAGE_FENCE_COMMAND, before: "storage wipe" },
    { ...SIMULATE_COMMAND, before: "completion" },
  ],
  vmDetails: async (...args) => (await import("./cli/vm_details.ts")).haDetails(...args),
};
