// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { Ceph } from "../../scripts/lab/ceph.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { freeze } from "../../scripts/lab/faults/processes.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";
import { untilShown } from "../lab/support/ha_status.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("HA leaves a partitioned host alone, and a frozen guest cannot write after its restart", async () => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const ceph = await Ceph.ofLab(lab.lab.record), old = lab.host(2);
  await using cluster = await LabCluster.start(lab, {
    args: ["--lease-io-timeout", "4", "--ha-cold-start", "0s"],
  });
  const desk = await CephDesk.set(cluster, ceph);
  await untilJoined(cluster);
  const vm = await desk.create("web", "--start");
  await desk.cli.must("virtx ha enable web --accept-no-watchdog && virtx vm migrate web --host virt2");
  {
    await using _apart = await partition([lab.host(1)], [old]);
    await untilShown(cluster, 1, cluster.uuid(2), { state: "isolated" });
    await desk.write(2, vm, 1);
    await desk.has("web.disk0", 1);
  }
  await cluster.complete(240_000);
  // These stay frozen, so that nothing but Ceph can stop the old guest.
  using _daemon = cluster.freezeDaemon(2);
  await using _sanlock = await freeze(old, "sanlock"), _serf = await freeze(old, "serf");
  {
    await using _guest = await freeze(old, { guest: vm });
    await untilShown(cluster, 1, vm, { state: "running", host: cluster.uuid(1) });
    await desk.has("web.disk0", 1);
    await desk.write(1, vm, 2);
  }
  await desk.io(2, vm, ["aio_write -P 3 1M 1M"]);
  await delay(15_000);
  await desk.has("web.disk0", 2);
});
