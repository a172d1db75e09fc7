// SPDX-License-Identifier: GPL-2.0-or-later
/** Splits the suite into what `task test` runs and what `task test rest` adds. CI runs both. */
import { STRUCTURAL_TESTS } from "./changed.ts";
import { durationOf, type Durations } from "./durations.ts";

export type Tier = "default" | "rest";

/** The main job, and one file for each feature. */
export const DEFAULT_LAB_TESTS: readonly string[] = [
  "readme",
  "apply",
  "page_team",
  "features/accounts/page_login",
  "features/adoption/running_guest",
  "features/backups/backups",
  "features/bottlenecks/limits",
  "features/cluster_test/single_host",
  "features/ha/ha",
  "features/history/history",
  "features/host_facts/facts",
  "features/imports/live_import",
  "features/isolation/links",
  "features/launch/crash",
  "features/nas/cluster",
  "features/networks/networks",
  "features/notifications/notifications",
  "features/opentofu/provider",
  "features/replication/replication",
  "features/report/vault",
  "features/search/notes",
  "features/snapshot_files/running_guest",
  "features/snapshot_jobs/snapshot_jobs",
  "features/snapshot_list/sizes",
  "features/support_bundle/bundle",
  "features/teams/page_members",
  "features/tunnels/path",
].map((name) => `tests/lab/${name}_test.ts`);

const QUICK_UNIT_CPU_SECONDS = 3;

export function tierOf(file: string, durations: Durations): Tier {
  const isQuick = file.startsWith("tests/unit/") && durationOf(file, durations).cpu <= QUICK_UNIT_CPU_SECONDS;
  return isQuick || STRUCTURAL_TESTS.includes(file) || DEFAULT_LAB_TESTS.includes(file) ? "default" : "rest";
}
