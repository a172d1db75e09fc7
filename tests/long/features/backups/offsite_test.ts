// SPDX-License-Identifier: GPL-2.0-or-later
/** The recovery of a lost cluster from a locked S3 bucket. */
import assert from "node:assert/strict";
import { delay } from "../../../../lib/std/delay.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import {
  firmwareFiles,
  readFirmwareMarkers,
  writeFirmwareMarkers,
} from "../../../lab/support/firmware_markers.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { S3_LOGIN, S3Server } from "../../support/s3_server.ts";

const DAY_MS = 86_400_000;
const BUCKET = "locked";
const PASSWORD = "correct-horse";
const MARKERS = { variables: "saved", tpm: "saved" };

Deno.test("a cluster with other keys restores a lost VM from S3 alone, although the bucket was emptied", async (t) => {
  const step = dependentSteps(t);
  await ensureOnly(silentProgress, ["restic", "rclone"]);
  await using sites = await TwoSites.up();
  await using s3 = await S3Server.start(`${sites.lab.lab.record.subnet}.1`);
  const lost = sites.desk(1);
  const fresh = sites.desk(2);
  await fresh.must("virtx remote delete a --force");
  const more = "--firmware uefi --tpm --net bridge=br0";
  const vm = await KnownVm.start(sites.hosts, seededRandom(1), "/vms/ds/web", { second: "b.qcow2", more });
  const firmware = firmwareFiles(await lost.must(`virsh dumpxml ${vm.uuid}`));
  await vm.must("vm kill --yes");
  await writeFirmwareMarkers(lost.host, firmware, MARKERS);
  const identity = `virsh dumpxml --inactive ${vm.uuid} | grep -E '<(uuid|mac|type)'`;
  const identityBefore = await lost.must(identity);
  const addTarget = (flags: string): string =>
    `echo '${S3_LOGIN.key}' > key; virtx backup target add far s3:${s3.origin}/${BUCKET} ` +
    `--user ${S3_LOGIN.user} --key-file key ${flags} <<< ${PASSWORD}`;
  let asOf = "";

  await step("the target's lock cannot be longer than the bucket's", async () => {
    await s3.createBucket(BUCKET, true);
    await s3.setDefaultRetention(BUCKET, "COMPLIANCE", 30);
    await lost.must(addTarget("--lock 14d"));
    await sites.refuses(1, "virtx backup target set far --lock 31d", /only 30 days/);
    await lost.must("virtx backup target set far --lock 30d");
  });

  await step("a job locks its uploads", async () => {
    await lost.must("virtx backup job set all --all --pool /vms --schedule '0 0 29 2 *' --target far");
    await vm.must("vm start");
    for (let run = 0; run < 2; run++) {
      await vm.write(8);
      const uploads = "find /vms/ds/.virtxd/backups -name 'offsite.*' | wc -l";
      const count = Number(await lost.must(uploads)) + 1;
      await lost.must("virtx backup job run all");
      await lost.shows(`sleep 1; ${uploads}`, new RegExp(`^${count}\n`));
      await vm.desk.shows("virtx operation list", /^(?![^]*running)/);
    }
    await vm.must("vm kill --yes");
    assert.match(await vm.must("backup list"), /full[^]*incremental/);
    assert.match(await vm.must("vm get"), /Last backup:? +\d{8}-/);
    const metrics = await (await sites.hosts.daemon(vm.at).fetch("/metrics")).text();
    assert.match(metrics, /virtxd_backup_last_good_timestamp_seconds\{.*"web",backup_job="all"\} [1-9]/);
    const [{ lockdays, lockeduntil }] = JSON.parse(await vm.desk.must("virtx backup target list -o json"));
    assert.ok(lockdays === 30 && Date.parse(lockeduntil) > Date.now() + 30 * DAY_MS, lockeduntil);
  });

  await step("no file of the cluster has the password or the key", async () => {
    const search = `grep -rlI -e ${PASSWORD} -e '${S3_LOGIN.key}' /vms /var/lib/virtxd`;
    assert.equal((await lost.sh(search)).stdout, "");
  });

  await step("the deletion of all objects is a problem", async () => {
    // The server keeps times in whole seconds.
    await delay(1_100);
    asOf = `--as-of ${new Date().toISOString().slice(0, 19)}`;
    await delay(2_000);
    for (const { key, isLatest } of await s3.versions(BUCKET)) {
      if (isLatest) await s3.must("DELETE", `${BUCKET}/${key}`);
    }
    assert.notEqual((await lost.sh("virtx backup target check far")).code, 0);
    await lost.shows("virtx problem list -o json", /backup_target_deletions/);
  });

  await step("the VM comes back with its identity, its data, its UEFI variables and its TPM", async () => {
    await sites.hosts.host(1).crash();
    assert.equal(await fresh.must("virtx vm list -o name; virtx backup list -o name"), "");
    await fresh.must(addTarget(asOf));
    assert.match(await fresh.must(`virtx backup target backups far ${asOf}`), /web /);
    await fresh.must(`virtx backup target fetch far --all ${asOf}`);
    vm.at = 2;
    assert.match((await fresh.sh(vm.line("backup restore"))).stderr, /would run twice/);
    await vm.must("backup restore --yes");
    await vm.check("after the restore");
    assert.deepEqual(await readFirmwareMarkers(fresh.host, firmware), MARKERS);
    assert.equal(await fresh.must(identity), identityBefore);
    await vm.must("vm start");
  });
});
