// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * High availability with sanlock's default times. tests/long has the cases that wait for a lease to expire.
 */
import assert from "node:assert/strict";
import { kill } from "../../../../scripts/lab/faults/processes.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { installButtonGuest } from "../../support/button_guest.ts";
import { CliHost } from "../../support/cli_host.ts";
import { HA_PATIENCE_MS, haStatus, untilShown } from "../../support/ha_status.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { heldLeases, untilJoined } from "../../support/leased_lab.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("a VM with high availability runs whenever its owner wants it to", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, { args: ["--ha-cold-start", "0s"] });
  const cli = await CliHost.set(cluster);
  const vm = await cli.createGuest("web", installButtonGuest);
  await untilJoined(cluster);
  const [one, two] = [lab.host(1), lab.host(2)];
  const runsOn = (n: number, by = n) =>
    untilShown(cluster, by, vm, { state: "running", host: cluster.uuid(n) });
  const step = dependentSteps(t);

  await step("it is refused with all reasons, and nothing changes", async () => {
    await one.exec(["virsh", "autostart", vm]);
    const { code, stderr } = await cli.sh("virtx ha enable web");
    assert.notEqual(code, 0);
    assert.match(
      stderr.replace(/\s+/g, " "),
      /has no watchdog.*--accept-no-watchdog.*virsh autostart --disable/,
    );
    assert.deepEqual((await haStatus(cluster, 1)).vms, []);
    await one.exec(["virsh", "autostart", "--disable", vm]);
  });

  await step("a paused guest waits for a restart, and one that runs gets its lease at once", async () => {
    const enable = "virtx ha enable web --accept-no-watchdog";
    await cli.must("virtx vm start web && virtx vm pause web");
    await cli.shows(enable, /waits for a restart of the VM, because a paused guest/);
    await cli.must("virtx vm resume web");
    await untilShown(cluster, 2, vm, { state: "unprotected" });
    await cli.must(`${enable} --dry-run`);
    assert.deepEqual(await heldLeases(one), []);
    const pid = `cat /run/libvirt/qemu/${vm}.pid`;
    const before = await cli.must(pid);
    assert.doesNotMatch(await cli.must(enable), /restart/);
    assert.ok((await heldLeases(one)).includes(vm));
    assert.match(await cli.must(`cat /vms/xml/*/${vm}.xml`), /<lease>/);
    await runsOn(1, 2);
    assert.equal(await cli.must(pid), before);
    await cli.must("virtx ha disable web && virtx vm kill web --yes");
  });

  await step("a VM that is off stays off until it is started", async () => {
    await cli.shows("virtx ha enable web --accept-no-watchdog", /stays off until it is started/);
    await untilShown(cluster, 2, vm, { state: "stopped" });
    await cli.must("virtx vm start web");
    await runsOn(1, 2);
  });

  await step("a QEMU that a signal ends, as sanlock's does, is restarted by an operation", async () => {
    await kill(one, { guest: vm }, "SIGTERM");
    await cli.shows(`virtx operation list -o json`, /"high availability"/);
    assert.match((await runsOn(1)).restarted?.why ?? "", /crashed/);
  });

  await step("virsh destroy and a shutdown inside the guest mean off, and virsh start on", async () => {
    await one.exec(["virsh", "destroy", vm]);
    await untilShown(cluster, 2, vm, { state: "stopped" });
    await one.exec(["virsh", "start", vm]);
    await runsOn(1, 2);
    // The guest misses a button that is pressed before it is up.
    const isOff = async () => (await one.run(["virsh", "shutdown", vm])).code !== 0 || undefined;
    await until("the guest to shut down", isOff, HA_PATIENCE_MS, 2_000);
    await untilShown(cluster, 2, vm, { state: "stopped" });
    await cli.must("virtx vm start web");
    await runsOn(1, 2);
  });

  await step(
    "another host takes it over once the lease of its host has ended, but not during a freeze",
    async () => {
      await cli.must("virtx ha freeze --for 1h");
      await cluster.killDaemon(1);
      // Like a host that shuts down: sanlock ends the guest, and releases the host's place at once.
      const [, place = ""] = /^s (\S+)/m.exec(await one.exec(["sanlock", "client", "gets"])) ?? [];
      await one.exec(["sanlock", "client", "rem_lockspace", "-s", place], { timeoutMs: HA_PATIENCE_MS });
      await untilShown(cluster, 2, vm, { state: "waiting", why: /frozen/ });
      assert.equal((await two.status()).guests, 0);
      await cluster.daemon(2).json("DELETE", "/ha/freeze");
      assert.match((await runsOn(2)).restarted?.why ?? "", /virt1 lost the VM: lease expired/);
      assert.equal((await two.status()).guests, 1);
    },
  );

  await step("the host that is back removes its definition, also if HA was disabled meanwhile", async () => {
    await cluster.daemon(2).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
    await untilShown(cluster, 2, vm, { state: "stopped" });
    await cluster.daemon(2).json("DELETE", `/vms/${vm}/ha`);
    await cluster.startDaemon(1);
    const isGone = async () => (await one.run(["virsh", "domstate", vm])).code !== 0 || undefined;
    await until("virt1 to undefine the VM", isGone, HA_PATIENCE_MS, 1_000);
    assert.equal(
      (await one.exec(["sh", "-c", `ls /vms/xml/*/${vm}.xml`])).trim(),
      `/vms/xml/${cluster.uuid(2)}/${vm}.xml`,
    );
  });
});
