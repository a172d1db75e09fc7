// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../lib/std/background.ts";
import { Ceph, DATA_POOL, RBD } from "../../scripts/lab/ceph.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";
import { eventually } from "../lab/support/ha_status.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("disks on Ceph", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const ceph = await Ceph.ofLab(lab.lab.record);
  await using cluster = await LabCluster.start(lab);
  const desk = await CephDesk.set(cluster, ceph), { cli } = desk;
  await untilJoined(cluster);
  const virtx = (...lines: string[]) => cli.must(lines.map((line) => `virtx ${line}`).join(" && "));
  const size = async (image: string) =>
    JSON.parse(await ceph.run("rbd", "info", `vms/${image}`, "--format=json")).size / 2 ** 20;
  const problem = (pattern: RegExp, isListed = true) =>
    eventually(
      `${isListed ? "a" : "no"} problem ${pattern}`,
      async () => pattern.test(JSON.stringify(await cluster.daemon(1).json("GET", "/problems"))) === isListed,
    );

  await t.step("a full pool is a problem, and a guest's write waits for room", async () => {
    await desk.create("waiting");
    const vm = await desk.create("filler", "--start");
    const quota = (bytes: string) =>
      ceph.run("ceph", "osd", "pool", "set-quota", DATA_POOL, "max_bytes", bytes);
    await desk.io(1, vm, ["write -P 11 1M 2M"]);
    {
      await using full = new AsyncDisposableStack();
      full.adopt(await quota("1M"), async () => void await quota("0"));
      await eventually("the quota", async () => (await ceph.run("ceph", "health")).includes("full"));
      await problem(/pool rbd:..vms is full/);
      await desk.io(1, vm, ["aio_write -P 12 1M 1M"]);
      await desk.refuses(
        "virtx vm create --name more --host virt1 --memory 64MiB --disk size=16MiB,pool=vms",
        /quota|free/,
      );
      await desk.refuses("virtx vm start waiting", /it is full/);
    }
    await eventually("the write", () => desk.holds("filler.disk0", 12));
    await virtx("vm kill filler --yes");
  });

  await t.step("a running guest gets, grows and loses disks", async () => {
    const vm = await desk.create("plug", "--start"), disk = `${RBD}/plug.disk1`;
    await virtx("vm update plug --disk size=16MiB,pool=vms", `vm update plug --disk ${disk},size=32MiB`);
    await desk.write(1, vm, 1, 1);
    assert.equal(await size("plug.disk1"), 32);
    await desk.refuses(
      `virtx vm create --name thief --host virt2 --memory 64MiB --disk ${disk}`,
      /belongs to .*plug/,
    );
    await desk.refuses(`virtx storage delete ${disk} --yes`, /belongs to .*plug/);
    await desk.refuses("virtx storage forget vms", /VMs have disks there/);
    await virtx(
      "vm migrate plug --host virt2",
      "vm kill plug --yes",
      `vm update plug --disk ${disk},size=48MiB`,
      `vm update plug --remove-disk ${disk} --yes`,
    );
    await desk.has("plug.disk1", 1);
    assert.match(await virtx("storage get vms"), /plug\.disk1 +48 MiB/);
    await virtx(`storage delete ${disk} --yes`, "vm delete plug --storage --now --yes");
    assert.doesNotMatch(
      await ceph.run("rbd", "ls", "vms") + await ceph.run("rbd", "trash", "ls", "vms"),
      /plug/,
    );
  });

  await t.step("a disk moves to a file and back, live and off, and is cloned", async () => {
    const vm = await desk.create("move", "--start");
    await desk.write(1, vm, 2);
    await virtx("vm move-disk move move.disk0 /vms", "vm move-disk move move.disk0.qcow2 vms");
    await desk.has("move.disk0", 2);
    await desk.write(1, vm, 3);
    await virtx("vm clone move hot");
    assert.equal(await ceph.run("rbd", "snap", "ls", "vms/move.disk0"), "");
    await virtx(
      "vm migrate move --host virt2",
      "vm kill move --yes",
      `vm move-disk move move.disk0 ${RBD}/moved`,
      "vm clone move twin",
      "vm template move golden",
    );
    await virtx("vm create --name child --template golden --linked --pool vms");
    for (const image of ["moved", "hot.disk0", "twin.disk0", "child.disk0"]) await desk.has(image, 3);
  });

  await t.step("a guest on files takes its lease before it gets a volume, or moves to one", async () => {
    const create =
      "vm create --name late --host virt1 --cpu-model maximum --memory 64MiB --disk size=4MiB -q";
    for (const change of ["update late --disk size=4MiB,pool=vms", "move-disk late disk0.qcow2 vms"]) {
      const vm = (await virtx(`${create} --start`)).trim();
      assert.ok(!(await heldLeases(lab.host(1))).includes(vm));
      await virtx(`vm ${change}`);
      assert.ok((await heldLeases(lab.host(1))).includes(vm), change);
      assert.match(await virtx("vm get late"), /^Locking:? +lease$/m);
      await virtx("vm kill late --yes", "vm delete late --storage --now --yes");
    }
  });

  await t.step("snapshots and backups have files and volumes together", async () => {
    const vm = await desk.create("mixed", "--disk 16MiB --disk size=16MiB,pool=vms --start");
    const write = async (byte: number) => {
      for (const disk of [0, 1, 2]) await desk.write(1, vm, byte, disk);
    };
    await write(4);
    await virtx("snapshot create mixed four", "vm backup mixed");
    await write(5);
    await desk.refuses("virtx snapshot create mixed ram --memory", /memory cannot be saved/);
    await desk.refuses("virtx vm move-disk mixed mixed.disk1 /vms", /has snapshots/);
    await virtx(
      "vm backup mixed",
      "backup restore mixed --name five --pool vms",
      "snapshot revert mixed four --yes",
      "vm backup mixed",
    );
    assert.deepEqual(await desk.increments(vm), [false, true, false].map((one) => [one, one, one]));
    for (const disk of [0, 1, 2]) await desk.has(`five.disk${disk}`, 5);
    await desk.has("mixed.disk1", 4);
    await virtx("snapshot delete mixed four --yes", "vm kill mixed --yes", "vm backup mixed --incremental");
    assert.deepEqual((await desk.increments(vm)).at(-1), [true, true, true]);
    assert.equal(
      JSON.parse(await ceph.run("rbd", "snap", "ls", "vms/mixed.disk0", "--format=json")).length,
      1,
    );
    await virtx("backup restore mixed --yes");
    await desk.has(/mixed\.restored-\w+\.disk1/.exec(await virtx("vm get mixed -o json"))?.[0] ?? "", 4);
  });

  await t.step("an evicted guest is a problem, and loses nothing", async () => {
    const vm = await desk.create("evicted", "--start");
    await desk.write(1, vm, 6);
    const { watchers } = JSON.parse(await ceph.run("rbd", "status", "vms/evicted.disk0", "--format=json"));
    await ceph.run("ceph", "osd", "blocklist", "add", watchers[0].address);
    await problem(/disk_evicted/);
    await virtx("vm kill evicted --yes", "vm start evicted");
    await desk.has("evicted.disk0", 6);
    await problem(/disk_evicted/, false);
    await cli.must(`virsh destroy ${vm}`);
  });

  await t.step("a guest that is paused for a snapshot goes on after virtxd is killed", async () => {
    const vm = await desk.create("still", "--disk size=16MiB,pool=vms --start");
    const daemon = await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "guest.paused" } });
    const taking = awaitedLater(cli.sh("virtx snapshot create still one"));
    await daemon.says("halted at a fault point");
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await taking;
    await cli.shows(`virsh domstate ${vm}`, /running/);
    await virtx("snapshot create still one");
    await cli.must(`virsh destroy ${vm}`);
  });

  await t.step("a disk that virsh has added keeps its login, and outlasts its VM", async () => {
    const { hostname, port } = ceph.monitor, secret = crypto.randomUUID();
    await ceph.run("rbd", "create", "vms/foreign", "--size=16M");
    await cli.must(
      `echo "<secret><uuid>${secret}</uuid><usage type='ceph'><name>own</name></usage></secret>" |
      virsh secret-define /dev/stdin && virsh secret-set-value ${secret} ${ceph.login.key}`,
    );
    const onFile = await virtx(
      "vm create -q --name file --host virt1 --cpu-model maximum --memory 64MiB --image small",
    );
    for (const [at, vm] of [onFile.trim(), await desk.create("both")].entries()) {
      await cli.host.exec(["virsh", "attach-device", vm, "/dev/stdin", "--config"], {
        stdin: `<disk type='network'><driver name='qemu' type='raw' cache='none'/><target dev='vdb'/>
          <source protocol='rbd' name='vms/foreign'><host name='${hostname}' port='${port}'/>
          <auth username='virtx'><secret type='ceph' uuid='${secret}'/></auth></source></disk>`,
      });
      await virtx(`vm start ${vm}`);
      await desk.write(1, vm, 8 + at, 1);
      await desk.refuses(`virtx storage delete ${RBD}/foreign --yes`, /belongs to/);
      await cli.must(`virsh destroy ${vm}`);
      await virtx(`vm delete ${vm} --storage --now --yes`);
      await desk.has("foreign", 8 + at);
    }
  });

  await t.step("a guest that cannot be recorded is a problem until it is", async () => {
    const vm = await desk.create("unseen", "--start");
    {
      using _away = ceph.freeze("osd");
      await cluster.startDaemon(1);
      await problem(/disk_unfenced/);
    }
    await problem(/disk_unfenced/, false);
    await virtx(`vm kill ${vm} --yes`);
  });
});
