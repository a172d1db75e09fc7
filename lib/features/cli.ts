// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliFeature } from "../cli/extension/feature.ts";
import { ACCOUNTS_CLI } from "./accounts/cli.ts";
import { BACKUPS_CLI } from "./backups/cli.ts";
import { HA_CLI } from "./ha/cli.ts";
import { HISTORY_CLI } from "./history/cli.ts";
import { LAUNCH_CLI } from "./launch/cli.ts";
import { NETWORKS_CLI } from "./networks/cli.ts";
import { NOTIFICATIONS_CLI } from "./notifications/cli.ts";
import { openTofuCli } from "./opentofu/cli.ts";
import { REPLICATION_CLI } from "./replication/cli.ts";
import { SNAPSHOT_FILES_CLI } from "./snapshot_files/cli.ts";
import { SNAPSHOT_JOBS_CLI } from "./snapshot_jobs/cli.ts";
import { TEAMS_CLI } from "./teams/cli.ts";
import { TUNNELS_CLI } from "./tunnels/cli.ts";
import { ADOPTION_CLI } from "./adoption/cli.ts";
import { IMPORTS_CLI } from "./imports/cli.ts";
import { CLUSTER_TEST_CLI } from "./cluster_test/cli.ts";
import { HOST_FACTS_CLI } from "./host_facts/cli.ts";
import { SUPPORT_BUNDLE_CLI } from "./support_bundle/cli.ts";
import { ISOLATION_CLI } from "./isolation/cli.ts";
import { BOTTLENECKS_CLI } from "./bottlenecks/cli.ts";
import { REPORT_CLI } from "./report/cli.ts";
import { SEARCH_CLI } from "./search/cli.ts";

/** The features of the CLI, in the order of their lines in `vm get`. */
export const CLI_FEATURES: readonly CliFeature[] = [
  ISOLATION_CLI,
  BOTTLENECKS_CLI,
  HA_CLI,
  BACKUPS_CLI,
  SNAPSHOT_JOBS_CLI,
  SNAPSHOT_FILES_CLI,
  NETWORKS_CLI,
  NOTIFICATIONS_CLI,
  TUNNELS_CLI,
  LAUNCH_CLI,
  HISTORY_CLI,
  openTofuCli(() => CLI_FEATURES),
  REPLICATION_CLI,
  ADOPTION_CLI,
  IMPORTS_CLI,
  CLUSTER_TEST_CLI,
  SUPPORT_BUNDLE_CLI,
  HOST_FACTS_CLI,
  SEARCH_CLI,
  REPORT_CLI,
  TEAMS_CLI,
  ACCOUNTS_CLI,
];
