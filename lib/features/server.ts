// SPDX-License-Identifier: GPL-2.0-or-later
import type { ServerFeature } from "../daemon/feature.ts";
import { accountsFeature } from "./accounts/server.ts";
import { backupsFeature } from "./backups/server.ts";
import { haFeature } from "./ha/server.ts";
import { historyFeature } from "./history/server.ts";
import { launchFeature } from "./launch/server.ts";
import { networksFeature } from "./networks/server.ts";
import { notificationsFeature } from "./notifications/server.ts";
import { replicationFeature } from "./replication/server.ts";
import { snapshotJobsFeature } from "./snapshot_jobs/server.ts";
import { teamsFeature } from "./teams/server.ts";
import { tunnelsFeature } from "./tunnels/server.ts";
import { adoptionFeature } from "./adoption/server.ts";
import { nasFeature } from "./nas/server.ts";
import { importsFeature } from "./imports/server.ts";
import { clusterTestFeature } from "./cluster_test/server.ts";
import { hostFactsFeature } from "./host_facts/server.ts";
import { supportBundleFeature } from "./support_bundle/server.ts";
import { isolationFeature } from "./isolation/server.ts";
import { bottlenecksFeature } from "./bottlenecks/server.ts";
import { snapshotListFeature } from "./snapshot_list/server.ts";
import { snapshotFilesFeature } from "./snapshot_files/server.ts";
import { reportFeature } from "./report/server.ts";
import { searchFeature } from "./search/server.ts";

/** The daemon's features, in the order in which they are opened and started. */
export const SERVER_FEATURES: readonly ServerFeature[] = [
  notificationsFeature,
  backupsFeature,
  snapshotJobsFeature,
  networksFeature,
  haFeature,
  tunnelsFeature,
  launchFeature,
  historyFeature,
  replicationFeature,
  adoptionFeature,
  nasFeature,
  importsFeature,
  clusterTestFeature,
  supportBundleFeature,
  hostFactsFeature,
  isolationFeature,
  bottlenecksFeature,
  snapshotListFeature,
  snapshotFilesFeature,
  searchFeature,
  reportFeature,
  teamsFeature,
  accountsFeature,
];
