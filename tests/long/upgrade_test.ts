// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { imagesOf } from "../../scripts/lab/images.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { MigrationCluster, type Traveller } from "../lab/support/migration_cluster.ts";
import { arrives, isWell, SETTLE_MS, sharesCluster } from "../lab/support/mixed_cluster.ts";
import {
  COLD,
  createOn,
  exists,
  lives,
  restartDaemon,
  RollingUpgrade,
  runsOn,
} from "../lab/support/rolling_upgrade.ts";
import { FIRST_RELEASE, recordings } from "../support/releases/recordings.ts";
import { PREVIOUS_RELEASE, versionBefore } from "./support/version_before.ts";

Deno.test("a cluster is upgraded host by host while a VM runs, and taken back", async (t) => {
  const before = { executable: await versionBefore() };
  await using up = await MigrationCluster.up(3, { certified: false, ...before }); // that version has no TLS
  const { cluster } = up;
  const upgrade = await RollingUpgrade.prepare(cluster);
  const { web, uefi } = upgrade;

  await t.step("one host is of the new version", () => upgrade.upgradeFirstHost());

  await t.step(
    "a VM migrates live from one version to the other and back, whoever is asked",
    () => upgrade.migrateLive([[2, 1], [1, 2], [2, 3], [3, 1], [1, 3]]),
  );

  await t.step("a VM with snapshots stays away from the earlier version", async () => {
    const desk = await CliHost.set(cluster, 1);
    await desk.must("virtx vm create --name layered --host virt1 --memory 64MiB --disk size=1MiB");
    await desk.must("virtx snapshot create layered a");
    assert.match((await desk.sh("virtx vm migrate layered --host virt2")).stderr, /knows its snapshots/);
    await desk.must("virtx vm delete layered --storage --now --yes");
  });

  await t.step("VMs of either live, move and go, asked of either", () => upgrade.manageVmsOfBothVersions());

  await t.step("UEFI variables go along to the new version and back", () => upgrade.moveUefiVariables());

  await t.step("the new client finds nothing wrong with either, and changes what either has", async () => {
    const desk = await CliHost.set(cluster, 1);
    for (const server of ["virt1", "virt2"]) {
      const said = await desk.must(`virtx --server ${server} cluster verify`);
      assert.match(said, /^3 hosts agree on 3 hosts and 2 VMs\.$/m);
    }
    // The second host still has the old client too.
    const oldDesk = await CliHost.set(cluster, 2);
    assert.match(await oldDesk.must("virtx cluster verify"), /^3 hosts agree upon 3 hosts and 2 VMs\.$/m);
    // Of a host of the version before there is no tag of a definition to go by.
    await desk.must("virtx vm update uefi --memory 192MiB");
    assert.match(await desk.must("virtx vm get uefi"), /^Memory +192 MiB$/m);
  });

  await t.step("all are", () => upgrade.upgradeOtherHosts());

  const half = await createOn(cluster, "half", 1);
  const whole = await createOn(cluster, "whole", 1);
  const cutOff = async ({ vm }: Traveller, point: string, deletestorage: boolean) => {
    await restartDaemon(cluster, 1, { env: { VIRTX_TEST_STOP_AT: `delete.${point}` } });
    const request = cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage }).catch(() => {});
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    await request;
  };

  await t.step("back, where a deletion was cut off nothing is lost, and that is told", async () => {
    await cutOff(half, "undefined", false);
    await restartDaemon(cluster, 1, before);
    await restartDaemon(cluster, 1);
    await cutOff(whole, "committed", true);
    for (const n of cluster.numbers) await restartDaemon(cluster, n, before);
    const { degraded } = await (await fetch(`${cluster.daemon(1).url}/readyz`)).json();
    assert.match(String(degraded), /^the journal had 2 records that cannot be read/);
    for (const name of ["half", "whole"]) assert.ok(await exists(cluster, `/vms/ds/${name}.qcow2`));
    await cluster.daemon(1).json("PUT", `/vms/${half.vm}/register`, { host: "" });
    await cluster.daemon(1).json("DELETE", `/vms/${half.vm}`, { deletestorage: true });
    await cluster.host(1).exec(["find", "/vms/xml", "-name", "*.broken", "-delete"]);
    await whole.restsOn(1, Runstate.poweroff, SETTLE_MS);
    await runsOn(whole, 1);
    await arrives(whole, 2, 1, COLD);
    await lives(cluster, { name: "back", on: 1, by: 2 });
    await arrives(web, 2, 1);
    await web.answersOn(2);
    await arrives(uefi, 3, 3, COLD);
    await uefi.restsOn(3, Runstate.poweroff, SETTLE_MS);
    await runsOn(uefi, 3);
  });

  await t.step("and forth", async () => {
    for (const n of cluster.numbers) await restartDaemon(cluster, n);
    await isWell(cluster);
    await lives(cluster, { name: "forth", on: 1, by: 2 });
    await arrives(web, 1, 1);
    await web.answersOn(1);
    await arrives(uefi, 1, 3, COLD);
    await runsOn(uefi, 1);
    await web.powerOff();
    for (const { vm } of [web, whole, uefi]) {
      await cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true });
    }
    await cluster.settled(SETTLE_MS);
    assert.equal(await imagesOf(cluster.host(1)), "");
  });
});

for (const [release, { commit }] of recordings<{ commit: string }>("release.json")) {
  if (release === FIRST_RELEASE || release === PREVIOUS_RELEASE.version) continue; // that one is a lab test
  Deno.test(
    `${release} shares a secured cluster, and reads what this version writes`,
    (t) => sharesCluster(t, release, commit),
  );
}
