// SPDX-License-Identifier: GPL-2.0-or-later
import type { Dependency } from "../setup/uninstall/dependency.ts";
import { CORE_FOR_LIBVIRT } from "../setup/uninstall/for_libvirt.ts";
import { ADOPTION_DEPENDENCIES } from "./adoption/uninstall.ts";
import { BACKUPS_DEPENDENCIES } from "./backups/uninstall.ts";
import { HA_DEPENDENCIES } from "./ha/uninstall.ts";
import { IMPORTS_DEPENDENCIES } from "./imports/uninstall.ts";
import { ISOLATION_DEPENDENCIES } from "./isolation/uninstall.ts";
import { NAS_DEPENDENCIES } from "./nas/uninstall.ts";
import { NETWORKS_DEPENDENCIES } from "./networks/uninstall.ts";
import { NOTIFICATIONS_DEPENDENCIES } from "./notifications/uninstall.ts";
import { REPLICATION_DEPENDENCIES } from "./replication/uninstall.ts";
import { SNAPSHOT_JOBS_DEPENDENCIES } from "./snapshot_jobs/uninstall.ts";
import { SNAPSHOT_LIST_DEPENDENCIES } from "./snapshot_list/uninstall.ts";

/** By directory: what each feature leaves in the way of `virtxd uninstall`, or why it leaves nothing. */
export const FEATURE_DEPENDENCIES: Readonly<Record<string, readonly Dependency[] | string>> = {
  accounts: "only virtxd has logins",
  adoption: ADOPTION_DEPENDENCIES,
  backups: BACKUPS_DEPENDENCIES,
  bottlenecks: "only reads",
  cluster_test: "a test deletes its VMs, and is a running operation until then",
  ha: HA_DEPENDENCIES,
  history: "nothing depends on its records",
  host_facts: "only reads",
  imports: IMPORTS_DEPENDENCIES,
  isolation: ISOLATION_DEPENDENCIES,
  launch: "makes ordinary VMs and images",
  nas: NAS_DEPENDENCIES,
  networks: NETWORKS_DEPENDENCIES,
  notifications: NOTIFICATIONS_DEPENDENCIES,
  opentofu: "is a client",
  replication: REPLICATION_DEPENDENCIES,
  report: "only reads",
  search: "only reads",
  snapshot_files: "only reads",
  snapshot_jobs: SNAPSHOT_JOBS_DEPENDENCIES,
  snapshot_list: SNAPSHOT_LIST_DEPENDENCIES,
  support_bundle: "only reads",
  teams: "only limits what virtxd itself allows",
  tunnels: "a tunnel ends with its connection",
};

/** The core's come last, so that its files and keys are the last to be removed. */
export const DEPENDENCIES: readonly Dependency[] = [
  ...Object.values(FEATURE_DEPENDENCIES).flatMap((declared) => typeof declared === "string" ? [] : declared),
  ...CORE_FOR_LIBVIRT,
];
