// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { resets } from "../../scripts/lab/watchdog.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { heldLeases } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const TIMEOUT_MS = 240_000;
const SANLOCK_FILES = "find /etc/libvirt/qemu*.conf /etc/sanlock /etc/systemd/system/*.service.d -type f " +
  "-exec sha256sum {} + 2>/dev/null | sort";

const must = (host: LabHost, line: string) => host.exec(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });

/** Runs a line that must fail, and returns what it said in one line. */
async function refusal(host: LabHost, line: string): Promise<string> {
  const { code, stdout, stderr } = await host.run(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });
  assert.notEqual(code, 0, stdout);
  return (stdout + stderr).replace(/\s+/g, " ");
}

/** Waits until the doctor finds nothing. The host has joined the lockspace then. */
async function sound(host: LabHost): Promise<void> {
  let said = "";
  await until(
    `${host.name} to be in order`,
    async () => {
      const { code, stdout } = await host.run(["virtxd", "doctor"], { timeoutMs: TIMEOUT_MS });
      said = stdout;
      return code === 0 || undefined;
    },
    TIMEOUT_MS,
    5_000,
  ).catch((error) => assert.fail(`${error}\n${said}`));
}

Deno.test("init and join set sanlock up, the doctor checks it, and leave undoes it", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true, watchdog: true });
  const [one, two] = [lab.host(1), lab.host(2)];
  const untouched = await must(two, SANLOCK_FILES);
  const step = dependentSteps(t);
  let join = "";

  await step("what is in the way is named, and nothing is changed", async () => {
    await must(one, `cp /etc/libvirt/qemu.conf /tmp; echo 'lock_manager = "lockd"' >>/etc/libvirt/qemu.conf`);
    await must(one, "mount --bind /dev/null /usr/sbin/sanlock; bindfs --force-user=nobody /vms/ds /vms/ds");
    const said = await refusal(one, "virtxd init --force --leases");
    assert.match(said, /nothing was changed: Leases need sanlock, which is not installed -> apt-get install/);
    assert.match(said, /qemu.conf has lock_manager = "lockd", but leases need "sanlock"/);
    assert.match(said, /treats root as another user.* -> export it with no_root_squash/);
    await must(one, "cp /tmp/qemu.conf /etc/libvirt; umount /usr/sbin/sanlock /vms/ds");
  });

  await step("a host without a watchdog is refused, and is as before", async () => {
    await must(one, "mv /sys/class/watchdog/watchdog0 /sys/class/watchdog/away");
    assert.match(await refusal(one, "virtxd init --force --leases"), /Leases need a watchdog.*--no-watchdog/);
    assert.equal(await must(one, SANLOCK_FILES), untouched);
    await must(one, "mv /sys/class/watchdog/away /sys/class/watchdog/watchdog0");
  });

  await step(
    "the first host gets a watchdog, although Debian has started sanlock without one",
    async () => {
      await must(one, "systemctl enable --now sanlock");
      const said = await must(one, "virtxd init --force --leases");
      assert.match(said, /started wdmd\n +started sanlock\n +wrote +\/etc\/libvirt\/qemu.conf/);
      join = `${joinCommand(said).join(" ")} --force`;
      await sound(one);
      assert.match(await must(one, "sanlock client status -D"), /use_watchdog=1/);
    },
  );

  await step("the next host does the same unasked, and its guests hold leases", async () => {
    await must(two, join);
    await must(
      two,
      "virtx vm create db --cpu-model maximum --memory 64MiB --disk size=8MiB --host virt2 --lease yes",
    );
    await must(two, "virtx vm start db");
    assert.equal((await heldLeases(two)).length, 2);
  });

  await step("a repetition changes nothing", async () => {
    assert.doesNotMatch(await must(two, join), /wrote|started/);
    assert.equal((await heldLeases(two)).length, 2);
  });

  await step(
    "Intel's watchdog counts as none while it would fire late, and the setup replaces it",
    async () => {
      const device = "/sys/class/watchdog/watchdog0";
      await must(two, `cd ${device}; echo iTCO_wdt >identity; echo active >state; echo 30 >timeout`);
      await sound(two);
      await must(two, `echo 60 >${device}/timeout`);
      assert.match(await refusal(two, "virtxd doctor"), /iTCO_wdt resets the host after 120 s/);
      assert.match(
        await refusal(two, "virtx ha enable db"),
        /has a watchdog that takes 120 s instead of 60 s/,
      );
      if ((await two.run(["grep", "-q", "iTCO_wdt", "/usr/sbin/wdmd"])).code === 0) return; // it is newer
      await must(two, "cd /sys/class/watchdog; mkdir watchdog1; echo lab >watchdog1/identity");
      assert.match(await must(two, join), /gets another watchdog[^]*keeps iTCO_wdt until the next boot/);
      await must(two, "grep -q 'wdmd -w ' /etc/systemd/system/wdmd.service.d/virtxd.conf");
    },
  );

  await step("all of it is back after a power cut", async () => {
    await two.crash();
    await lab.lab.boot(two);
    await sound(two);
    await must(two, "virtx vm start db");
    assert.equal((await heldLeases(two)).length, 2);
    await must(two, "virtx vm kill db --yes; virtx vm delete db --yes");
  });

  await step("the doctor names what has been changed", async () => {
    await must(two, "cp -r /etc/libvirt /tmp; systemctl disable sanlock");
    await must(two, "echo 'auto_disk_leases = 1' >/etc/libvirt/qemu-sanlock.conf");
    await must(two, "echo 'watchdog_fire_timeout = 30' >>/etc/sanlock/sanlock.conf");
    const said = await refusal(two, "virtxd doctor");
    assert.match(said, /auto_disk_leases = 1, but leases need 0/);
    assert.match(said, /libvirt refuses to start VMs that have no leases/);
    assert.match(said, /watchdog_fire_timeout = 30, but leases need 60/);
    assert.match(said, /sanlock will not start at the next boot/);
    await must(two, "sed -i '/^lock_manager/d' /etc/libvirt/qemu.conf");
    assert.match(
      await refusal(two, "virtxd doctor"),
      /libvirt on this host does not take them -> .*--leases/,
    );
    await must(two, "cp /tmp/libvirt/qemu*.conf /etc/libvirt; sed -i '$d' /etc/sanlock/sanlock.conf");
  });

  await step(
    "a host that leaves is out of the lockspace, and its libvirt starts guests without sanlock",
    async () => {
      assert.match(await must(two, "virtxd leave"), /removed sanlock/);
      assert.equal(await must(two, SANLOCK_FILES), untouched);
      for (const service of ["sanlock", "wdmd"]) await refusal(two, `systemctl is-active ${service}`);
      const xml =
        '<domain type="qemu"><name>g</name><memory>32768</memory><os><type>hvm</type></os></domain>';
      await must(two, `echo '${xml}' | virsh create /dev/stdin; virsh destroy g`);
    },
  );

  await step(
    "the doctor names a sanlock that is away, has no watchdog, or may not open the lockspace",
    async () => {
      await must(two, "cp /tmp/libvirt/qemu*.conf /etc/libvirt");
      assert.match(await refusal(two, "virtxd doctor"), /sanlock does not run/);
      await must(two, "echo 'sanlock_opts=\"-w 0\"' >/etc/default/sanlock; systemctl start sanlock");
      await must(two, "chgrp nogroup /vms/lock/__VIRTX__DISKS__");
      const said = await refusal(two, "virtxd doctor");
      assert.match(said, /sanlock runs without a watchdog/);
      assert.match(said, /sanlock cannot use \/vms\/lock\/__VIRTX__DISKS__/);
      assert.deepEqual([await resets(one), await resets(two)], [0, 0]);
    },
  );
});
