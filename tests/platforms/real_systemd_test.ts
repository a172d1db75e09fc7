// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installLine } from "../../scripts/lab/real_image.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { CREATE, Desk } from "../long/support/desk.ts";

Deno.test("on a Debian with systemd, virtxd starts, is restarted, survives a reboot, and logs with priorities", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, bare: true, real: true });
  const desk = new Desk(lab.host());

  await t.step("the README's lines start virtxd, which tells systemd that it is ready", async () => {
    await desk.must(`${await installLine()}\nmkdir -p /vms/ds\nvirtxd init`);
    await desk.shows("systemctl show virtxd --value --property StatusText", /^Ready/);
    assert.equal(await desk.property("ActiveState"), "active");
    assert.equal(await desk.property("NRestarts"), "0");
    assert.equal(await desk.must("systemctl --failed --no-legend"), "");
    const said = await desk.must("systemd-analyze security virtxd --no-pager | tail -n 1");
    assert.ok(Number(/: (\d+\.\d)/.exec(said)?.[1]) <= 3, said);
  });

  await t.step("a VM has its whole life within the unit's limits", async () => {
    await desk.must(`${CREATE} db1 && virtx vm start db1`);
    await desk.must("virtx vm kill db1 --yes && virtx vm delete db1 --storage --yes");
    await desk.must(`${CREATE} web && virtx vm start web && virsh autostart "$(virsh list --uuid)"`);
  });

  await t.step("virtxd is restarted when it is killed, or does not answer; its guests go on", async () => {
    const guests = await desk.guests();
    for (const signal of ["KILL", "STOP"]) {
      const pid = await desk.property("MainPID");
      await desk.must(`kill -${signal} ${pid}`);
      await desk.restarted(pid);
    }
    assert.equal(await desk.property("NRestarts"), "2");
    assert.equal(await desk.guests(), guests);
    await desk.shows("virtx vm list", /\bweb\b.*running/);
  });

  await t.step("the journal has the priority of each line", async () => {
    await desk.must("systemctl restart libvirtd");
    await desk.shows(
      "journalctl -u virtxd -p warning -o cat",
      /^\{.*"level":"warn","msg":"libvirt is unreachable"/m,
    );
    assert.doesNotMatch(await desk.must("journalctl -u virtxd -p warning -o cat"), /"level":"info"/);
  });

  await t.step("after a boot virtxd and its VMs are back", async () => {
    // It has nothing that would shut down, for which libvirt would wait.
    await desk.must("virtx vm kill web --yes");
    await desk.reboot();
    await desk.shows("virtx vm list", /\bweb\b.*running/);
    assert.equal(await desk.must("systemctl --failed --no-legend"), "");
  });
});
