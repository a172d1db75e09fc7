// SPDX-License-Identifier: GPL-2.0-or-later
import { withDryRun } from "../../cli/commands/dry_run.ts";
import { BACKUP_COMMANDS, VM_BACKUP_COMMAND } from "./cli/commands.ts";
import { BACKUP_JOB_COMMANDS } from "./cli/job_commands.ts";
import { VAULT_COMMANDS } from "./cli/vault_commands.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

export const BACKUPS_CLI: CliFeature = {
  nouns: [{
    name: "backup",
    summary: "VM backups; make one with backup create or vm backup",
    commands: [...BACKUP_COMMANDS, ...BACKUP_JOB_COMMANDS],
    before: "image",
  }, {
    name: "vault",
    summary: "Servers that pull backups out of a cluster's reach",
    commands: VAULT_COMMANDS,
    before: "image",
  }],
  commands: [{ ...withDryRun(VM_BACKUP_COMMAND), before: "vm disks" }],
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
  vmDetails: async (...args) => (await import("./cli/vm_details.ts")).backupDetails(...args),
  deletedVms: async (...args) => (await import("./client/backup_lists.ts")).deletedVms(...args),
};
