// SPDX-License-Identifier: GPL-2.0-or-later
import { WAIT_FLAGS, YES_FLAG } from "../../../cli/commands/common.ts";
import { retentionFlags } from "../../../cli/commands/jobs.ts";
import type { Argument, Command, Flag } from "../../../cli/core/command.ts";

const SOURCE: Argument = { name: "name", summary: "What this server calls the source", kind: "word" };
const EITHER: Argument = { name: "name", summary: "A vault or a source, from vault list", kind: "word" };

const SETTINGS: readonly Flag[] = [
  {
    name: "selector",
    value: "<filters>",
    repeat: true,
    summary: "Only the VMs that match, such as env=prod; or all",
  },
  {
    name: "exclude",
    value: "<vm>",
    repeat: true,
    summary: "Leave these VMs out, by full name or UUID at the source; or none",
  },
  ...retentionFlags("backup"),
  { name: "quota", value: "<size>", summary: "The space that its backups may take; 0: unlimited" },
  { name: "every", value: "<time>", summary: "How often to pull (default: 1h); or none" },
  {
    name: "expect",
    value: "<time>",
    summary: "Raise a problem after so long without a backup (default: 2d); or none",
  },
  { name: "test", value: "<time>", summary: "How often each VM is booted in a drill (default: 7d); or none" },
  { name: "bandwidth", value: "<size>", summary: "Download limit per second; 0: unlimited" },
  { name: "compress", summary: "Compress its backups with zstd (default)" },
  { name: "no-compress", summary: "Store them as they are, which is faster" },
];

function vault(name: keyof typeof import("./vault.ts")): Command["load"] {
  return async () => ({ run: (await import("./vault.ts"))[name] });
}

export const VAULT_COMMANDS: readonly Command[] = [
  {
    path: ["vault", "invite"],
    summary: "Print the command that makes another server a vault of this cluster",
    description:
      "The vault can then read all backups, and nothing else. This cluster gets no access to it. " +
      "The token works once, within an hour. For a vault that exists, it replaces the key.",
    arguments: [{ name: "name", summary: "What this cluster calls the vault", kind: "word" }],
    flags: [{
      name: "address",
      value: "<host:port>",
      summary: "Where the vault reaches this cluster (default: this host)",
    }],
    examples: [{ command: "virtx vault invite cellar", summary: "Run what it prints on the vault" }],
    load: vault("invite"),
  },
  {
    path: ["vault", "add"],
    derives: { verbs: ["get"], what: "vault", missing: "not_found" },
    summary: "Make this server the vault of a cluster that has invited it",
    description:
      "It pulls that cluster's backups from then on. Without a --keep flag it keeps one of each VM for " +
      "30 days, counted by their arrival. The default quota is 80 % of the pool's free space. Repeat the " +
      "command with a new token when the source was rebuilt: its backups and settings stay.",
    arguments: [
      SOURCE,
      { name: "token", summary: "From virtx vault invite at the source", kind: "word" },
      { name: "address", summary: "HOST:PORT of the source", kind: "word" },
    ],
    flags: [
      {
        name: "pool",
        value: "<pool>",
        kind: "storage",
        summary: "The file pool for its backups (default: /vms)",
      },
      ...SETTINGS,
    ],
    examples: [{
      command: "virtx vault add berlin vxv_TOKEN 192.0.2.7:8080",
      summary: "As the invitation says",
    }],
    load: vault("add"),
  },
  {
    path: ["vault", "list"],
    summary: "List the vaults of this cluster, and the sources of this vault",
    examples: [{ command: "virtx vault list", summary: "With their last pulls" }],
    load: vault("list"),
  },
  {
    path: ["vault", "vms"],
    safety: "harmless",
    summary: "List the VMs that a vault holds",
    description: "At the source, this is what the vault has said at the end of its last pull.",
    arguments: [EITHER],
    examples: [{ command: "virtx vault vms cellar", summary: "With the latest good backup of each" }],
    load: vault("vms"),
  },
  {
    path: ["vault", "update"],
    summary: "Change the VMs, retention, schedule and limits for a source",
    arguments: [SOURCE],
    flags: [...SETTINGS, { name: "address", value: "<host:port>", summary: "Its new address" }],
    examples: [{ command: "virtx vault update berlin --keep-monthly 12", summary: "Other settings stay" }],
    load: vault("update"),
  },
  {
    path: ["vault", "pull"],
    summary: "Pull the new backups of a source now",
    description: "Retention is then applied. An interrupted pull goes on where it ended.",
    arguments: [SOURCE],
    flags: [
      {
        name: "vm",
        value: "<vm>",
        repeat: true,
        summary: "Only this VM, by its full name or UUID at the source",
      },
      { name: "latest", summary: "Only the latest good copy of each disk" },
      { name: "before", value: "<backup>", summary: "With --latest: only backups with an earlier name" },
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx vault pull berlin", summary: "Without waiting for the schedule" }],
    load: vault("pull"),
  },
  {
    path: ["vault", "accept"],
    safety: "confirming",
    summary: "Accept that VMs have lost their data or their backups at the source",
    description:
      "Their alerts end, and retention can then delete their earlier backups. The vault also stops " +
      "waiting for VMs whose backups are overdue.",
    arguments: [SOURCE, {
      name: "vm",
      summary: "Full names or UUIDs (default: all with an alert, or overdue)",
      kind: "word",
      many: true,
      optional: true,
    }],
    flags: [YES_FLAG],
    examples: [{ command: "virtx vault accept berlin web2", summary: "It was reinstalled on purpose" }],
    load: vault("accept"),
  },
  {
    path: ["vault", "delete"],
    safety: "confirming",
    summary: "Revoke the key of a vault, or stop pulling from a source",
    description: "No backup is deleted. Those of a deleted source are no longer pruned.",
    arguments: [EITHER],
    flags: [YES_FLAG],
    examples: [{ command: "virtx vault delete cellar --yes", summary: "It keeps what it has" }],
    load: vault("remove"),
  },
];
