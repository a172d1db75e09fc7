// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { CREATE, Desk } from "../../../long/support/desk.ts";

/** The host is its own NAS, with the kernel's server. */
const SERVE = `mkdir -p /srv/backups/inner /srv/squashed /etc/nfs.conf.d
  echo '/srv/backups 127.0.0.0/8(rw,sync,no_root_squash,no_subtree_check)' >/etc/exports
  echo '/srv/squashed 127.0.0.0/8(rw,sync,no_subtree_check)' >>/etc/exports
  printf '[nfsd]\\nlease-time=10\\ngrace-time=10\\n' >/etc/nfs.conf.d/lease.conf
  systemctl restart nfs-server`;
const TRACES = `set +e; grep ' /vms/ds/' /proc/mounts; ls /vms/ds; ls /vms/.virtxd/pools 2>/dev/null
  find /etc/systemd/system /run/systemd/system -name 'vms-ds*'; systemctl --all --no-legend | grep vms-ds; true`;

Deno.test("a NAS is mounted by systemd for the sandboxed daemon, and returns after a reboot", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, bare: true, real: true, packages: ["guestfish"] });
  const desk = new Desk(lab.host());
  await desk.must(`${SERVE}\nvirtxd install`);
  await desk.shows("systemctl show virtxd --value --property StatusText", /^Ready/);
  const clean = await desk.must(TRACES);
  const refuses = async (words: string, why: RegExp): Promise<void> => {
    const before = await desk.must(TRACES);
    const { code, stderr } = await lab.host().run(["bash", "-c", `virtx storage ${words}`]);
    assert.notEqual(code, 0, words);
    assert.match(stderr.replaceAll(/\s+/g, " "), why);
    assert.equal(await desk.must(TRACES), before, words);
  };

  await t.step("a wrong export is explained, and leaves nothing behind", async () => {
    await refuses("add 127.0.0.1:/srv/typo", /does not export \/srv\/typo to 127\.0\.0\.1/);
  });

  await t.step("an export that squashes root fails the check, and leaves nothing behind", async () => {
    await refuses("add 127.0.0.1:/srv/squashed", /no_root_squash/);
  });

  await step("the export is mounted with the fixed options, and takes a backup", async () => {
    await desk.must("virtx storage add 127.0.0.1:/srv/backups --backups-only && virtx storage check backups");
    const options = (await desk.must("findmnt --noheadings --output OPTIONS /vms/ds/backups")).split(",");
    for (const option of ["vers=4.2", "hard", "nosuid", "nodev", "noexec", "nosymfollow"]) {
      assert.ok(options.includes(option), `${option} in ${options}`);
    }
    await desk.must(`${CREATE} web && virtx vm backup web --pool backups`);
    assert.match(await desk.must("find /srv/backups -name '*.qcow2'"), /qcow2/);
  });

  await t.step("a directory of it cannot become a second pool, also by another address", async () => {
    await refuses("add localhost:/srv/backups/inner", /files in common with pool \/vms\/ds\/backups/);
  });

  await step("after a reboot it is mounted once its server has started", async () => {
    await desk.must("systemctl disable nfs-server");
    await desk.reboot();
    await desk.shows("virtx storage list", /backups +not.mounted/);
    await refuses("add 127.0.0.1:/srv/backups", /refuses connections to port 2049/);
    assert.match(await desk.must("journalctl --boot --unit vms-ds-backups.mount"), /Mounting/);
    await desk.must("systemctl start nfs-server");
    await desk.shows("virtx storage list", /backups +ok/);
    await desk.must("virtx backup verify web");
  });

  await step("storage forget refuses while it is in use, and then removes all but the files", async () => {
    // With --working-directory, systemd would stop the service together with the mount.
    await desk.must("systemd-run --service-type exec --unit user env --chdir /vms/ds/backups sleep 1h");
    await refuses("forget backups", /Cannot unmount pool .* busy/);
    await desk.must(
      "systemctl stop user && virtx vm delete web --storage --yes && virtx trash empty --all --yes",
    );
    await desk.must("virtx storage forget backups");
    assert.equal(await desk.must(TRACES), clean);
    assert.match(await desk.must("find /srv/backups -name '*.qcow2'"), /qcow2/);
  });

  await t.step(
    "the appliance of libguestfs starts, although the sandbox hides the kernel's modules",
    async () => {
      await desk.must(
        `mkdir /tmp/guest && echo 42 >/tmp/guest/answer && mke2fs -q -d /tmp/guest /vms/ds/files.raw 8M
      virtx vm create files --memory 64MiB --disk path=/vms/ds/files.raw && virtx vm backup files`,
      );
      // Its boot would be emulated twice, and take too long. backup_files_test.ts reads files with it.
      await desk.must("systemd-run --unit listing virtx backup files files /");
      await desk.shows("pgrep --full --list-full qemu-syste[m]", /-kernel \/var\/cache\/virtxd-guestfs\//);
    },
  );
});
