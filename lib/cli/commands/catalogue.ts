// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Command, Noun } from "../core/command.ts";
import { CA_COMMANDS } from "./ca.ts";
import { CLUSTER_COMMANDS, EVENT_COMMANDS } from "./cluster.ts";
import { COMMON_FLAGS } from "./common.ts";
import { withDryRun } from "./dry_run.ts";
import { CONFIG_COMMANDS, generalCommands } from "./general.ts";
import { HOST_COMMANDS } from "./host.ts";
import { IMAGE_COMMANDS } from "./image.ts";
import { LEASE_COMMANDS } from "./lease.ts";
import {
  CLUSTER_MAINTENANCE_COMMANDS,
  HOST_MAINTENANCE_COMMANDS,
  PLACEMENT_COMMANDS,
} from "./maintenance.ts";
import { OIDC_COMMANDS } from "./oidc.ts";
import { OPERATION_COMMANDS } from "./operation.ts";
import { PRESET_COMMANDS } from "./preset.ts";
import { PROBLEM_COMMANDS } from "./problem.ts";
import { SECRET_COMMANDS } from "./secret.ts";
import { SNAPSHOT_COMMANDS } from "./snapshot.ts";
import { STORAGE_COMMANDS } from "./storage.ts";
import { TOKEN_COMMANDS } from "./token.ts";
import { TRASH_COMMANDS } from "./trash.ts";
import { VM_COMMANDS } from "./vm.ts";
import { withYesFlag } from "./yes_flag.ts";
import type { CliFeature } from "../extension/feature.ts";
import { inserted } from "../../std/inserted.ts";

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
    name: "operation",
    summary: "Tasks and their results",
    commands: OPERATION_COMMANDS,
  },
  {
    name: "storage",
    summary: "Storage pools and LUNs: capacity, health and usage",
    commands: STORAGE_COMMANDS,
  },
  {
    name: "snapshot",
    summary: "VM snapshots and rollback",
    commands: SNAPSHOT_COMMANDS.map(withDryRun),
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

/** The commands of the core and of the features. */
export function catalogueOf(features: readonly CliFeature[]): Catalogue {
  const additions = Map.groupBy(
    features.flatMap(({ commands = [] }) => commands),
    ({ path }) => path.length > 1 ? path[0] : "",
  );
  const extended = (noun: string, commands: readonly Command[]): readonly Command[] =>
    inserted(commands, additions.get(noun) ?? [], ({ path }) => path.join(" ")).map(withYesFlag);
  const nouns = inserted(NOUNS, features.flatMap(({ nouns = [] }) => nouns), ({ name }) => name)
    .map((noun) => ({ ...noun, commands: extended(noun.name, noun.commands) }));
  const unknown = additions.keys().find((noun) => noun !== "" && !nouns.some(({ name }) => name === noun));
  if (unknown) throw new Error(`There is no command group "${unknown}"`);
  const general = extended("", generalCommands(features));
  const all = [...nouns.flatMap(({ commands }) => commands), ...general];
  return { nouns, general, all, commonFlags: COMMON_FLAGS };
}
