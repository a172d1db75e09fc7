// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of tests/long/upgrade_test.ts: two secured hosts, from the previous release. */
import { PREVIOUS_RELEASE, versionBefore } from "../long/support/version_before.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { MigrationCluster } from "./support/migration_cluster.ts";
import { RollingUpgrade } from "./support/rolling_upgrade.ts";

Deno.test(`a cluster of ${PREVIOUS_RELEASE.version} is upgraded host by host while a guest runs`, async (t) => {
  const step = dependentSteps(t);
  await using up = await MigrationCluster.up(2, { executable: await versionBefore(PREVIOUS_RELEASE.commit) });
  const upgrade = await RollingUpgrade.prepare(up.cluster);

  await step("the guest outlasts the upgrade of its host", () => upgrade.upgradeFirstHost());
  await step(
    "the guest migrates live to the old version and back",
    () => upgrade.migrateLive([[2, 1], [1, 2]]),
  );
  await step("each version manages the VMs of the other", () => upgrade.manageVmsOfBothVersions());
  await step("a UEFI VM moves to the new version and back", () => upgrade.moveUefiVariables());
  await step("the cluster works after the last host's upgrade", () => upgrade.upgradeOtherHosts());
});
