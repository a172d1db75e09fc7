// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IMAGES, OldHost, POOL } from "../../support/old_host.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("a running guest is adopted, grown and snapshotted without a copy or a restart", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using _cluster = await LabCluster.start(lab);
  const old = new OldHost(lab.host(1));
  await old.define("live", "live.qcow2");
  await old.sh("virtx vm start live");
  const guest = await old.sh("virsh domid live");
  checkScene(
    "storage adopt --dry-run",
    await old.sh(`virtx storage adopt ${IMAGES} --dry-run -o json 2>/dev/null`),
  );
  await old.sh(`virtx storage adopt ${IMAGES} --yes; virtx vm import --all --yes
    test live.qcow2 -ef ${POOL}/live.qcow2
    virtx vm update live --disk ${POOL}/live.qcow2,size=16MiB; virtx snapshot create live one`);
  await old.write("live", 2);
  await old.assertPattern("live", 2);
  assert.equal(await old.sh("virsh domid live"), guest);
  await old.sh("virtx snapshot revert live one --yes");
  await old.assertPattern("live", 1);
});
