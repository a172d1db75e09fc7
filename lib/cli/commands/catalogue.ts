// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Noun } from "../core/command.ts";
import { CA_COMMANDS } from "./ca.ts";
import { CLUSTER_COMMANDS, EVENT_COMMANDS } from "./cluster.ts";
import { COMMON_FLAGS } from "./common.ts";
import { withDryRun } from "./dry_run.ts";
import { CONFIG_COMMANDS, GENERAL_COMMANDS } from "./general.ts";
import { HA_COMMANDS } from "../../features/ha/cli/commands.ts";
import { HOST_COMMANDS } from "./host.ts";
import { IMAGE_COMMANDS } from "./image.ts";
import { LEASE_COMMANDS } from "./lease.ts";
import {
  CLUSTER_MAINTENANCE_COMMANDS,
  HOST_MAINTENANCE_COMMANDS,
  PLACEMENT_COMMANDS,
} from "./maintenance.ts";
import { FIREWALL_COMMANDS, NETWORK_COMMANDS } from "../../features/networks/cli/commands.ts";
import { OIDC_COMMANDS } from "./oidc.ts";
import { OPERATION_COMMANDS } from "./operation.ts";
import { PRESET_COMMANDS } from "./preset.ts";
import { NOTIFY_COMMANDS, PROBLEM_COMMANDS } from "./problem.ts";
import { SECRET_COMMANDS } from "./secret.ts";
import { BACKUP_COMMANDS } from "../../features/backups/cli/commands.ts";
import { BACKUP_JOB_COMMANDS } from "../../features/backups/cli/job_commands.ts";
import { SNAPSHOT_COMMANDS } from "./snapshot.ts";
import { STORAGE_COMMANDS } from "./storage.ts";
import { TOKEN_COMMANDS } from "./token.ts";
import { TRASH_COMMANDS } from "./trash.ts";
import { VM_COMMANDS } from "./vm.ts";

const NOUNS: readonly Noun[] = [
  {
    name: "vm",
    summary: "Virtual machines: create, run, migrate and monitor them",
    commands: VM_COMMANDS.map(withDryRun),
  },
  {
    name: "host",
    summary: "The hosts of the cluster, and their free capacity",
    commands: [...HOST_COMMANDS, ...HOST_MAINTENANCE_COMMANDS],
  },
  { name: "placement", summary: "Which hosts can run a VM, and why", commands: PLACEMENT_COMMANDS },
  {
    name: "ha",
    summary: "High availability: automatic failover and restart of VMs",
    commands: HA_COMMANDS.map(withDryRun),
  },
  {
    name: "operation",
    summary: "Tasks and their results",
    commands: OPERATION_COMMANDS,
  },
  {
    name: "storage",
    summary: "Storage pools and LUNs: capacity, health and usage",
    commands: STORAGE_COMMANDS,
  },
  { name: "network", summary: "Managed networks: overlays, VLANs and bridges", commands: NETWORK_COMMANDS },
  { name: "firewall", summary: "Firewall groups for VMs on managed networks", commands: FIREWALL_COMMANDS },
  {
    name: "snapshot",
    summary: "VM snapshots and rollback",
    commands: SNAPSHOT_COMMANDS,
  },
  {
    name: "backup",
    summary: "VM backups; make one with backup create or vm backup",
    commands: [...BACKUP_COMMANDS, ...BACKUP_JOB_COMMANDS],
  },
  { name: "image", summary: "Disk images and templates", commands: IMAGE_COMMANDS },
  { name: "preset", summary: "Named flags for new VMs", commands: PRESET_COMMANDS },
  { name: "lease", summary: "Which host may run a VM or write to a disk", commands: LEASE_COMMANDS },
  {
    name: "trash",
    summary: "Deleted VMs and disks that can be restored",
    commands: TRASH_COMMANDS,
  },
  {
    name: "secret",
    summary: "Passwords for iSCSI disks (CHAP) and for cloud-init",
    commands: SECRET_COMMANDS,
  },
  { name: "token", summary: "API tokens, with roles, scopes and quotas", commands: TOKEN_COMMANDS },
  { name: "ca", summary: "The cluster's certificate authority", commands: CA_COMMANDS },
  { name: "problem", summary: "What is wrong in the cluster", commands: PROBLEM_COMMANDS },
  { name: "notify", summary: "Notifications by mail and webhook", commands: NOTIFY_COMMANDS },
  { name: "event", summary: "Live cluster events", commands: EVENT_COMMANDS },
  {
    name: "cluster",
    summary: "The cluster as a whole",
    commands: [...CLUSTER_COMMANDS, ...CLUSTER_MAINTENANCE_COMMANDS],
  },
  {
    name: "config",
    summary: "Client profiles",
    commands: CONFIG_COMMANDS,
  },
  {
    name: "oidc",
    summary: "Single sign-on with an identity provider (OpenID Connect)",
    commands: OIDC_COMMANDS,
  },
];

export const CATALOGUE: Catalogue = {
  nouns: NOUNS,
  general: GENERAL_COMMANDS,
  all: [...NOUNS.flatMap(({ commands }) => commands), ...GENERAL_COMMANDS],
  commonFlags: COMMON_FLAGS,
};
