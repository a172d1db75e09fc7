// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installVirtxd } from "../../scripts/lab/bare_host.ts";
import { Ceph } from "../../scripts/lab/ceph.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";
import { untilShown } from "../lab/support/ha_status.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { mountCephFs } from "../long/support/cephfs.ts";

/** Three hosts with nothing but Ceph: /vms is CephFS, by one ceph-fuse on each host, and disks are on RBD. */

Deno.test("three hosts on Ceph alone lose one, and only its VM restarts", async (t) => {
  await using lab = await TestLab.up({ hosts: 3, sanlock: true });
  const ceph = await Ceph.ofLab(lab.lab.record);
  await ceph.addFileSystem();
  for (const host of lab.lab.hosts) await mountCephFs(host, ceph);

  await t.step("init and doctor refuse the default lease timeout, and name the right one", async () => {
    await installVirtxd(lab.host(1));
    for (const command of [["doctor"], ["init", "--no-watchdog"]]) {
      const { code, stdout, stderr } = await lab.host(1).run(["virtxd", ...command], { timeoutMs: 300_000 });
      assert.match((stdout + stderr).replace(/\s+/g, " "), /is CephFS.*write lease-io-timeout = 20/);
      assert.notEqual(code, 0);
    }
  });

  await using cluster = await LabCluster.start(lab, {
    args: ["--lease-io-timeout", "20", "--ha-cold-start", "0s"],
  });
  const desk = await CephDesk.set(cluster, ceph), { cli } = desk;
  await untilJoined(cluster);
  const bystander = await cli.createGuest("bystander", installButtonGuest),
    vm = await desk.create("web", "--start");
  await cli.must("virtx vm start bystander");
  const pid = () => cli.must(`cat /run/libvirt/qemu/${bystander}.pid`), before = await pid();

  await t.step("the checks pass, and the dry run refuses a file on ceph-fuse, as libvirt would", async () => {
    await cli.must("virtx storage check");
    await desk.refuses("virtx vm migrate bystander --dry-run", /fuse.ceph-fuse, which libvirt/);
  });

  await t.step("migrate, snapshot, back up, lose a host, restart", async () => {
    await cli.must(
      "virtx ha enable web --accept-no-watchdog && virtx vm migrate web --host virt3 && virtx snapshot create web one && virtx vm backup web",
    );
    await desk.write(3, vm, 9);
    await untilShown(cluster, 1, vm, { state: "running", host: cluster.uuid(3) });
    // A killed process would close its connections, which a power cut does not.
    await lab.host(3).exec(["ip", "link", "set", "eth0", "down"]);
    await lab.host(3).crash();
    const began = performance.now();
    await cli.must("ls -lR /vms/lock"); // this is what stalls the renewals of a healthy host
    const runsOn = async (n: number) =>
      (await lab.host(n).run(["virsh", "domstate", vm])).stdout.includes("running");
    await until("the restart", async () => await runsOn(1) || await runsOn(2) || undefined, 600_000, 3_000);
    print(`It ran again after ${Math.round((performance.now() - began) / 1_000)} s\n`);
    assert.equal(await pid(), before);
    const blocked = await ceph.run("ceph", "osd", "blocklist", "ls");
    const years = blocked.matchAll(new RegExp(`^${lab.host(3).address}:\\S+ (\\d+)`, "gm"));
    assert.ok(years.some(([, year]) => Number(year) > new Date().getFullYear() + 1), blocked);
    await desk.has("web.disk0", 9);
    await cli.shows("virtx vm get web --state -o 'template={state} {host}'", /^running virt[12]/);
    await cli.must("virtx vm backup web");
    assert.deepEqual(await desk.increments(vm), [[false], [true]]);
  });

  await t.step("storage check refuses a stored timeout that is too short", async () => {
    await cli.must(`sed -i -E 's/("ioTimeoutS": ?)20/\\110/' /vms/lock/timing.json`);
    await cluster.startDaemon(1);
    await untilJoined(cluster, [1]);
    await desk.refuses("virtx storage check", /is CephFS.*lease-io-timeout = 10.*at least 20/);
  });
});
