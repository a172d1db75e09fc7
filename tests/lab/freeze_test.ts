// SPDX-License-Identifier: GPL-2.0-or-later
/** Freezing, its setting and the clock, with Debian's qemu-guest-agent in a real guest. */
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { GUEST_MS } from "./support/ask_guest.ts";
import { CliHost } from "./support/cli_host.ts";
import { consistencies, startWithFileSystem } from "./support/freezing_guest.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a guest is frozen unless it opts out, and gets the time after a pause", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await using guest = await startWithFileSystem(cli);
  const { uuid } = guest;
  const superblock = () => guest.run("dd if=/dev/vdb bs=1k skip=1 count=1 2>/dev/null | md5sum");
  /** Only a freeze updates ext4's superblock, whereas Linux may write cached data at any time. */
  const isFrozenBy = async (word: string, line: string) => {
    await guest.run(`echo marker-${word} > /m/${word}`);
    const before = await superblock();
    const { code, stderr } = await cli.sh(line);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /warning|crash-consistent/i);
    if (await superblock() === before) return false;
    await cli.must(`grep -q marker-${word} /vms/ds/data*`);
    return true;
  };

  await step("a snapshot freezes it", async () => {
    assert.ok(await isFrozenBy("frozen", "virtx snapshot create web1 frozen"));
  });

  await step("after the opt-out, no copy freezes it or warns, and each keeps the setting", async () => {
    await cli.must("virtx vm update web1 --fs-freeze no --apply now-or-refuse");
    assert.ok(!await isFrozenBy("snapshot", "virtx snapshot create web1 plain"));
    assert.ok(!await isFrozenBy("backup", "virtx vm backup web1"));
    assert.ok(!await isFrozenBy("clone", "virtx vm clone web1 copy"));
    assert.deepEqual(await consistencies(cli, "web1"), { frozen: "frozen", plain: "crash" });
    assert.match(await cli.must("virtx backup list web1"), /not frozen/);
    await cli.must("virtx backup restore web1 --name restored");
    for (const vm of ["web1", "copy", "restored"]) {
      assert.match(await cli.must(`virtx vm get ${vm}`), /File system freeze +off/);
    }
    assert.match(await cli.must("virtx vm export web1"), /fs_freeze: false/);
    assert.doesNotMatch((await cli.sh("virtx problem list -o json")).stdout, /frozen|freeze/);
    await cli.must("virtx vm update web1 --fs-freeze yes");
    assert.ok(await isFrozenBy("again", "virtx vm backup web1"));
  });

  const lagS = async () => Date.now() / 1_000 - Number(await guest.run("date +%s"));
  const shiftClock = (seconds: number) => guest.run(`date -s @${Math.floor(Date.now() / 1_000) + seconds}`);
  for (
    const line of [
      "virtx vm pause web1 && sleep 1 && virtx vm resume web1",
      `virsh suspend ${uuid} && sleep 1 && virsh resume ${uuid}`,
      `virsh managedsave ${uuid} && virsh start ${uuid}`,
    ]
  ) {
    await step(`its clock catches up after ${line.replaceAll(uuid, "web1")}`, async () => {
      await shiftClock(-86_400);
      await cli.must(line);
      await guest.rejoin(cli.host);
      await until(
        "its clock to be right",
        async () => Math.abs(await lagS()) < 60 || undefined,
        GUEST_MS,
        500,
      );
    });
  }

  await step("a clock that is ahead is not set back", async () => {
    await shiftClock(86_400);
    await cli.must("virtx vm pause web1 && sleep 1 && virtx vm resume web1 && sleep 3");
    assert.ok(await lagS() < -80_000);
  });

  await step(
    "the guest's report asks for no list of disks, and has what a restricted agent answers",
    async () => {
      const port = "/dev/$(grep -l guest_agent /sys/class/virtio-ports/*/name | cut -d / -f 5)";
      const flags = `--path ${port} --statedir /run -b guest-get-osinfo --verbose --logfile /run/agent.log`;
      await guest.run(`kill $(pidof qemu-ga); sleep 2; (/usr/sbin/qemu-ga ${flags} > /dev/null 2>&1 &)`);
      await guest.shows("grep -c . /run/agent.log", /^[1-9]/);
      await cli.shows("virtx vm guest get web1", /Agent +answers.*\/m +ext4/s);
      assert.doesNotMatch(await cli.must("virtx vm guest get web1"), /Guest of the lab/);
      assert.match(await guest.run("grep -c guest-get-fsinfo /run/agent.log"), /^[1-9]/);
      assert.equal(await guest.run("grep -c guest-get-disks /run/agent.log"), "0");
    },
  );
});
