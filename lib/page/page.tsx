// SPDX-License-Identifier: GPL-2.0-or-later
import { render } from "preact";
import { App } from "./app.tsx";
import { followLinks } from "./live/location.ts";
import { connect } from "./live/store.ts";
import { TEAMS_WEB } from "../features/teams/web/index.ts";
import { ACCOUNTS_WEB } from "../features/accounts/web/index.ts";
import { BACKUPS_WEB } from "../features/backups/web/index.ts";
import { NETWORKS_WEB } from "../features/networks/web/index.ts";
import { HA_WEB } from "../features/ha/web/index.ts";
import { LAUNCH_WEB } from "../features/launch/web/index.ts";
import { NOTIFICATIONS_WEB } from "../features/notifications/web/index.ts";
import { REPLICATION_WEB } from "../features/replication/web/index.ts";
import { SNAPSHOT_JOBS_WEB } from "../features/snapshot_jobs/web/index.ts";
import type { WebFeature } from "./parts/feature.ts";
import { IMPORTS_WEB } from "../features/imports/web/index.ts";
import { ADOPTION_WEB } from "../features/adoption/web/index.ts";
import { CLUSTER_TEST_WEB } from "../features/cluster_test/web/index.ts";
import { HOST_FACTS_WEB } from "../features/host_facts/web/index.ts";
import { SUPPORT_BUNDLE_WEB } from "../features/support_bundle/web/index.ts";
import { REPORT_WEB } from "../features/report/web/index.ts";
import { SNAPSHOT_LIST_WEB } from "../features/snapshot_list/web/index.ts";

/** The features of the web UI, in the order of the navigation. */
const FEATURES: readonly WebFeature[] = [
  BACKUPS_WEB,
  REPLICATION_WEB,
  SNAPSHOT_JOBS_WEB,
  SNAPSHOT_LIST_WEB,
  REPORT_WEB,
  NETWORKS_WEB,
  HA_WEB,
  NOTIFICATIONS_WEB,
  LAUNCH_WEB,
  ADOPTION_WEB,
  IMPORTS_WEB,
  CLUSTER_TEST_WEB,
  SUPPORT_BUNDLE_WEB,
  HOST_FACTS_WEB,
  TEAMS_WEB,
  ACCOUNTS_WEB,
];

connect();
followLinks();
render(<App features={FEATURES} />, document.body);
