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
export const RELEASE_TESTS: readonly string[] = ["tests/long", "tests/stock/upgrade_test.ts", "tests/soak"];

/**
 * The long tests that run with the platforms, when their subject changes. None may be the only one that
 * guards data, rights, or that a VM runs only once.
 */
const UNGATED_LONG_TESTS: readonly string[] = [
  // Other systems, firmware and programs
  "features/opentofu/kinds",
  "features/opentofu/rebuild",
  "guest_agent",
  "host_offer",
  "host_offer_cluster",
  "monitoring",
  "page_install",
  "page_windows",
  "single_host",
  // Sizes
  "crowd",
  "memory",
  "object_maxima",
  "page_crowd",
  "scaling",
  // Help, guides and self-tests
  "cli_examples",
  "features/cluster_test/pools",
  "features/cluster_test/three_hosts",
  "features/host_facts/page",
  "page_docs",
  "page_get_started",
  "sample_feature",
  // The buttons of problems. page_risky_remedies_test.ts presses those that can cost data.
  "features/replication/page_overdue_buttons",
  "page_cluster_buttons",
  "page_problem_buttons",
  "page_rare_buttons",
].map((name) => `tests/long/${name}_test.ts`);

/** Whether a test gates neither a commit nor a release. */
export function isPlatformTest(file: string): boolean {
  if (UNGATED_LONG_TESTS.includes(file)) return true;
  return !/^tests\/(unit|lab)\//.test(file) &&
    !RELEASE_TESTS.some((path) => file === path || file.startsWith(`${path}/`));
}

const QUICK_UNIT_CPU_SECONDS = 3;

export function isInTier(file: string, tier: Tier, durations: Durations): boolean {
  return tier === "release" ? !isPlatformTest(file) : ciTierOf(file, durations) === tier;
}

function ciTierOf(file: string, durations: Durations): Tier {
  const isQuick = file.startsWith("tests/unit/") && durationOf(file, durations).cpu <= QUICK_UNIT_CPU_SECONDS;
  return isQuick || STRUCTURAL_TESTS.includes(file) || DEFAULT_LAB_TESTS.includes(file) ? "default" : "rest";
}
