// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TestLab } from "./support/test_lab.ts";

const UNIT = "/etc/systemd/system/virtxd.service";
const SETTINGS = "/etc/virtxd/virtxd.toml";
const LIMIT = { timeoutMs: 240_000 };

Deno.test("a single host gets its service by one command, and can begin a cluster later", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const host = lab.host();
  const sh = (script: string) => host.exec(["sh", "-ec", script], LIMIT);
  const refusal = async () => {
    const { code, stderr } = await host.run(["virtxd", "install"], LIMIT);
    assert.notEqual(code, 0);
    return stderr;
  };

  await t.step("an administrator's unit stays", async () => {
    await sh(`echo '# mine' >${UNIT}`);
    assert.match(await refusal(), /nothing was changed:\n {2}A custom systemd unit/);
    assert.equal(await sh(`cat ${UNIT} && rm ${UNIT}`), "# mine\n");
  });

  await t.step("/vms is not created where a mount is outstanding", async () => {
    await sh("umount /vms && rmdir /vms && echo 'filer:/vms /vms nfs defaults 0 0' >/etc/fstab");
    assert.match(await refusal(), /mount the shared storage at \/vms/);
    await sh("test ! -e /vms && sed -i 's/^/# /' /etc/fstab");
  });

  await t.step("the service runs without /vms, Serf or a port, and the settings stay", async () => {
    const settings = await sh(`cat ${SETTINGS}`);
    assert.match(await sh("virtxd install"), /^ {2}started virtxd$/m);
    await sh("systemctl is-enabled virtxd && virtx vm create --name web1 --memory 64MiB --disk size=1MiB");
    assert.doesNotMatch(await sh("ss -ltnH"), /:(7373|7946|8080|8443|16514) /);
    assert.equal(await sh(`cat ${SETTINGS}`), settings);
  });

  await t.step("a repetition changes nothing, except for the unit of another version", async () => {
    assert.doesNotMatch(await sh("virtxd install"), /^ {2}(wrote|started)/m);
    assert.match(
      await sh(`sed -i /^WatchdogSec/d ${UNIT} && virtxd install`),
      /wrote .*\n {2}started virtxd/,
    );
  });

  await t.step("a Serf agent that its package has started is named", async () => {
    const said = await sh("systemctl start serf && virtxd install 2>&1 && systemctl stop serf");
    assert.match(said, /Advice:\n.*Serf agent.*\n +-> systemctl disable --now serf/);
  });

  await t.step("it begins a cluster with its VMs, and stays in that", async () => {
    await sh("virtxd init --force");
    assert.match(await sh("virtx vm list"), /web1/);
    assert.match(await refusal(), /is in a cluster/);
    assert.doesNotMatch(await sh(`cat ${UNIT}`), /--serf-rpc/);
  });

  await t.step("doctor goes on after a dead mount, and names the packages of the distribution", async () => {
    const script = `mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 dead /vms 3<>/dev/fuse
      echo ID=fedora >/run/os-release && mount --bind /run/os-release /etc/os-release
      mount -t tmpfs none /run/libvirt && chmod 666 ${SETTINGS} && virtxd doctor`;
    const { code, stdout, stderr } = await host.run(["unshare", "--mount", "sh", "-ec", script], LIMIT);
    assert.deepEqual([code, stderr], [1, ""]);
    assert.match(
      stdout,
      /dnf install libvirt-daemon-kvm[^]*-> mount \/vms again[^]*may change \/etc\/virtxd/,
    );
  });
});
