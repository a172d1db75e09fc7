// SPDX-License-Identifier: GPL-2.0-or-later
/** Says which tests belong to CI, to a release, and to the platforms. */
import { STRUCTURAL_TESTS } from "./changed.ts";
import { durationOf, type Durations } from "./durations.ts";

/** CI runs `default`, which is the README's command, and then `rest`. */
export type Tier = "default" | "rest" | "release";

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

/** What a release runs on this machine's own system. stack_tests.ts has what it runs on the stacks. */
export const RELEASE_TESTS: readonly string[] = [
  "tests/long",
  "tests/fresh",
  "tests/stock/upgrade_test.ts",
  "tests/soak",
];

/** Whether a test gates neither a commit nor a release. */
export function isPlatformTest(file: string): boolean {
  return !/^tests\/(unit|lab|modular)\//.test(file) &&
    !RELEASE_TESTS.some((path) => file === path || file.startsWith(`${path}/`));
}

const QUICK_UNIT_CPU_SECONDS = 3;

export function ciTierOf(file: string, durations: Durations): Tier {
  const isQuick = file.startsWith("tests/unit/") && durationOf(file, durations).cpu <= QUICK_UNIT_CPU_SECONDS;
  return isQuick || STRUCTURAL_TESTS.includes(file) || DEFAULT_LAB_TESTS.includes(file) ? "default" : "rest";
}
