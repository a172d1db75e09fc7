// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../lib/std/background.ts";
import { must } from "../../scripts/command.ts";
import { Ceph } from "../../scripts/lab/ceph.ts";
import { checkScene } from "../support/cli_documents.ts";
import { CephDesk } from "./support/ceph_desk.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a VM on Ceph is cloned, snapshotted, migrated, backed up, reverted and undeleted", async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  const starting = awaitedLater(Ceph.ofLab(lab.lab.record));
  // glibc overwrites freed memory, so that a use after free shows.
  await using cluster = await LabCluster.start(lab, { env: { MALLOC_PERTURB_: "165" } });
  const ceph = await starting;
  await ceph.run("ceph", "config", "set", "client.virtx", "rbd_op_threads", "4");
  const desk = await CephDesk.set(cluster, ceph), { cli } = desk;
  const vm = await desk.create("web", "--linked --start");
  await desk.write(1, vm, 1);
  await cli.must("virtx snapshot create web one && virtx vm backup web && virtx vm migrate web --host virt2");
  await desk.write(2, vm, 2);
  await cli.must("virtx vm backup web && virtx backup restore web --name copy --pool vms");
  assert.deepEqual(await desk.increments(vm), [[false], [true]]);
  await desk.has("copy.disk0", 2);

  await cli.host.exec(["tee", "/tmp/key"], { stdin: ceph.login.key });
  checkScene(
    "storage update",
    await cli.must(`virtx storage update ${ceph.login.url} --file /tmp/key -o json`),
  );

  const futureKey = Uint8Array.of(9, ...Array(9).fill(0), 32, 0, ...Array(32).fill(7)).toBase64();
  await desk.refuses(
    `echo ${futureKey} | virtx storage add ${ceph.login.url}`,
    /unknown type 9.* librbd \d+\./,
  );
  assert.ok(!cluster.daemon(1).process.output.includes(futureKey));

  const places =
    "/vms /var/log /var/lib/virtxd /etc/libvirt /run/libvirt /proc/[0-9]*/cmdline /proc/[0-9]*/environ";
  for (const n of cluster.numbers) {
    const { key } = desk.ceph.login;
    assert.equal((await lab.host(n).run(["sh", "-c", `grep -rslFf - ${places}`], { stdin: key })).stdout, "");
    assert.ok(!cluster.daemon(n).process.output.includes(key));
  }

  await desk.write(2, vm, 3);
  await cli.must(
    "virtx vm kill web --yes && virtx vm backup web --incremental && virtx backup restore web --name off --pool vms",
  );
  assert.deepEqual(await desk.increments(vm), [[false], [true], [true]]);
  await desk.has("off.disk0", 3);
  await cli.must("virtx vm delete web --storage --yes");
  await cluster.agreed();
  await cli.must("virtx vm delete copy --yes");
  const volumes = await cli.must("virtx storage files vms -o 'template={kind} {path} {note}'");
  assert.match(volumes, /^trash rbd:\/\/vms\/web.disk0 deleted VM web$/m);
  assert.match(volumes, /^orphan rbd:\/\/vms\/copy.disk0 last used by copy$/m);
  assert.match(volumes, /^image rbd:\/\/vms\/_image/m);
  await cli.must(
    "virtx storage trash rbd://vms/copy.disk0 --yes && virtx trash restore rbd://vms/copy.disk0",
  );
  await desk.has("copy.disk0", 2);
  await desk.create("copy");
  assert.match(await cli.must("virtx vm get copy"), /rbd:\/\/vms\/copy\.disk1/);
  await desk.has("copy.disk0", 2);
  await cli.must("virtx trash restore web && virtx snapshot revert web one --yes");
  await desk.has("web.disk0", 1);

  // With a second callback thread, librbd can crash when an image is closed right after it was opened.
  const threads = await must(["ps", "-T", "-o", "comm", "-p", `${cluster.daemon(2).process.pid}`]);
  assert.equal(threads.match(/io_context_pool/g)?.length, 1);
});
