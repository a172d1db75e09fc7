// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { makeModular, modularDaemons } from "../../scripts/lab/modular_libvirt.ts";
import { until } from "../../scripts/lab/until.ts";
import { layOutSerf } from "../../scripts/distribution/serf.ts";
import { PACKAGED_SERF } from "../../lib/setup/serf_unit.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { TempDir } from "../support/temp_dir.ts";

const TIMEOUT_MS = 300_000;

function sh(host: LabHost, script: string): Promise<string> {
  return host.exec(["sh", "-ec", script], { timeoutMs: TIMEOUT_MS });
}

async function eventually(host: LabHost, script: string): Promise<void> {
  const succeeds = (): Promise<true | undefined> => sh(host, script).then(() => true, () => undefined);
  await until(script, succeeds, TIMEOUT_MS, 5_000).catch(() => sh(host, `exec >&2; ${script}`));
}

/** Leaves the host no Serf but one in the .rpm's place: the .rpm's own, or without Go that of Debian. */
async function usePackagedSerf(host: LabHost): Promise<void> {
  await using root = await TempDir.create();
  const program = await layOutSerf(root.path) ? root.path + PACKAGED_SERF : "/usr/bin/serf";
  await host.install(program, "/tmp/serf");
  // The /usr of a lab host is read-only. A device 0:0 hides a file of the layer below.
  await sh(
    host,
    `mkdir /run/rpm; mount -t tmpfs tmpfs /run/rpm; cd /run/rpm
    install -D /tmp/serf .${PACKAGED_SERF}
    mkdir -p usr/bin usr/lib/systemd/system
    for file in usr/bin/serf usr/lib/systemd/system/serf.service; do mknod $file c 0 0; done
    for at in /usr/libexec /usr/bin /usr/lib/systemd/system; do
      mount -t overlay -o lowerdir=/run/rpm$at:$at overlay $at
    done`,
  );
}

Deno.test("a host with libvirt's real modular daemons and the .rpm's Serf", async (t) => {
  const daemons = await modularDaemons();
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const modular = lab.host(1);
  const monolithic = lab.host(2);
  await makeModular(modular, daemons);
  await usePackagedSerf(modular);
  const invitation = joinCommand(await sh(modular, "virtxd init --force"));
  await sh(monolithic, `${invitation.join(" ")} --force`);
  const migrateAndReturn = async (): Promise<void> => {
    assert.match(await sh(modular, "virtx vm migrate web1 --host virt2"), /migrated from virt1 to virt2/);
    assert.match(await sh(modular, "virtx vm migrate web1 --host virt1"), /migrated from virt2 to virt1/);
  };

  await t.step("forms a healthy cluster with a host that runs libvirtd", async () => {
    await eventually(modular, "virtxd doctor");
    assert.equal(
      await sh(
        modular,
        "for name in virtqemud virtproxyd serf; do readlink /proc/$(cat /run/$name.pid)/exe; done",
      ),
      `/usr/local/sbin/virtqemud\n/usr/local/sbin/virtproxyd\n${PACKAGED_SERF}\n`,
    );
    await sh(modular, "systemctl is-enabled virtproxyd-admin.socket; ! pgrep -x libvirtd");
  });

  await t.step("snapshots, backs up and migrates a VM", async () => {
    await sh(
      modular,
      `virtx vm create --name web1 --host virt1 --memory 64MiB --disk size=8MiB --start
      virtx snapshot create web1 first
      virtx vm backup web1`,
    );
    await migrateAndReturn();
  });

  await t.step("serves a renewed certificate without a restart", async () => {
    const served = `openssl s_client -connect ${modular.address}:16514 </dev/null 2>/dev/null | openssl x509`;
    const pids = await sh(modular, `${served} >/tmp/old.pem; cat /run/virtproxyd.pid /run/virtqemud.pid`);
    await eventually(modular, "virtx cluster recertify --now");
    await eventually(modular, "virtx cluster status >/tmp/status; ! grep '^CA rotation' /tmp/status");
    const current = await sh(modular, "openssl x509 -in /etc/pki/libvirt/servercert.pem");
    assert.notEqual(current, await sh(modular, "cat /tmp/old.pem"));
    assert.equal(await sh(modular, served), current);
    await migrateAndReturn();
    assert.equal(await sh(modular, "cat /run/virtproxyd.pid /run/virtqemud.pid"), pids);
  });

  await t.step("keeps its guest across a restart of virtqemud", async () => {
    await sh(modular, "systemctl restart virtqemud");
    await eventually(modular, "virtx vm pause web1");
    assert.match(await sh(modular, "virsh list"), /paused/);
  });

  await t.step("starts a VM on a libvirt network after each restart of virtnetworkd", async () => {
    await sh(
      modular,
      `echo '<network><name>lan</name></network>' | virsh net-define /dev/stdin
      virsh net-start lan
      virtx vm create --name web2 --host virt1 --memory 64MiB --disk size=8MiB --net network=lan --start
      for round in 1 2 3; do
        virtx vm kill web2 --yes
        systemctl restart virtnetworkd
        virtx vm start web2
      done`,
    );
  });

  await t.step("refuses a host that was removed", async () => {
    const connect = `virsh --connect qemu+tls://${modular.address}/system list`;
    await sh(monolithic, connect);
    await sh(modular, "virtx host remove virt2 --force --yes");
    await eventually(monolithic, `! ${connect}`);
    await sh(modular, connect);
    assert.doesNotMatch(await sh(modular, "cat /var/log/virtxd.log"), /does not use the certificates/);
  });
});
