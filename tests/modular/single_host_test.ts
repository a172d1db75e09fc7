// SPDX-License-Identifier: GPL-2.0-or-later
/** The README's single host, installed from the .rpm, with libvirt and QEMU as RHEL has them. */
import assert from "node:assert/strict";
import {
  IS_MODULAR,
  MODULAR_DAEMONS,
  QEMU_MODULES,
  REMOVED_MODULES,
  RHEL_QEMU,
} from "../../scripts/lab/packaging.ts";
import { until } from "../../scripts/lab/until.ts";
import { ROOT } from "../../scripts/paths.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { PACKAGE, providePackage, RPM } from "./support/rpm.ts";

const TIMEOUT_MS = 240_000;
const SMALL = "--memory 64MiB --cpu-model maximum --disk size=8MiB";

/** Stands in for Debian's server, with an empty image. first_vm_test.ts boots a real one. */
const MIRROR = `latest=/var/www/cloud.debian.org/images/cloud/trixie/latest
  mkdir -p $latest; cd $latest
  qemu-img create -q -f qcow2 debian-13-generic-amd64.qcow2 8M
  sha512sum *.qcow2 >SHA512SUMS
  busybox httpd -p 127.0.0.1:8000 -h /var/www </dev/null >/dev/null 2>&1
  echo 'image-mirror = "http://127.0.0.1:8000"' >>/etc/virtxd/virtxd.toml`;

/** Proxmox gives a VM with UEFI the chipset i440fx by default. */
const PROXMOX_VM = `mkdir -p /vms/ds/pve/images/300; cd /vms/ds/pve
  cp /usr/share/OVMF/OVMF_VARS_4M.fd images/300/vm-300-disk-0.raw
  qemu-img create -q -f qcow2 images/300/vm-300-disk-1.qcow2 16M
  cat >300.conf <<'END'
name: moved
memory: 64
bios: ovmf
efidisk0: local:300/vm-300-disk-0.raw,efitype=4m,size=528K
scsihw: virtio-scsi-single
scsi0: local:300/vm-300-disk-1.qcow2,size=16M
ostype: l26
END`;

Deno.test("a single host in the shape of RHEL runs from the .rpm", async (t) => {
  assert.ok(IS_MODULAR, "this test needs its stack: deno task test modular");
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const host = lab.host(1);
  const sh = (script: string): Promise<string> =>
    host.exec(["bash", "-ec", `export HOME=/var/tmp; exec 2>&1\n${script}`], { timeoutMs: TIMEOUT_MS });
  const eventually = async (script: string): Promise<void> => {
    const succeeds = (): Promise<true | undefined> => sh(script).then(() => true, () => undefined);
    await until(script, succeeds, 60_000, 1_000).catch(() =>
      sh(`trap "tail /var/log/{virtxd,manager}.log" ERR; ${script}`)
    );
  };
  const guestsIds = (): Promise<string> => sh("virsh -q list --id");

  await t.step("libvirt has no libvirtd, starts its daemons on demand, and runs qemu-kvm", async () => {
    await sh("test ! -e /usr/sbin/libvirtd; test ! -e /usr/lib/systemd/system/libvirt-guests.service");
    await sh("if systemctl is-active virtstoraged; then exit 1; fi; virsh pool-list; pgrep -x virtstoraged");
    assert.match(await sh("virsh domcapabilities"), new RegExp(`<path>${RHEL_QEMU}<`));
    assert.doesNotMatch(await sh(`${RHEL_QEMU} -device help`), /"(lsi53c895a|qxl-vga|vmxnet3)"/);
  });

  await providePackage(host);
  await sh(MIRROR);

  await t.step("the README's commands install virtxd and launch a VM", async () => {
    const readme = await Deno.readTextFile(`${ROOT}/README.md`);
    const [, install, launch] = /^(virtxd install\b.*?) +#.*\n(virtx launch debian\b.*?) +#/m.exec(readme) ??
      [];
    assert.ok(install && launch, "the README has both lines");
    // This rpm's database does not know of Debian's packages.
    await sh(`${RPM} --install --nodeps ${PACKAGE}`);
    assert.match(await sh(install), /^https:\/\/\S+\/ui\/#login=/m);
    await sh(`${launch} --memory 64MiB --cpus 1 --disk 16MiB --no-wait`);
    await eventually("virtx vm get debian1 --state | grep running");
    assert.equal(await sh("pgrep -c -f '^/usr/libexec/qemu-kvm -name'"), "1\n");
  });

  await t.step("doctor finds nothing, and the guests stop with the host", async () => {
    await eventually("virtxd doctor");
    await sh("systemctl is-active virtxd-guests");
  });

  await t.step("VMs start while libvirt's daemons are restarted one by one", async () => {
    await sh(`virtx vm create --name web1 ${SMALL} --net network=default --start`);
    for (const daemon of MODULAR_DAEMONS.filter((name) => name !== "virtqemud")) {
      // Only some of virtxd's connections have been used for a daemon, and those break.
      await sh(`for round in 1 2; do
        virtx vm kill web1 --yes; systemctl restart ${daemon}; virtx vm start web1
      done`);
    }
    // virtxd is connected to this one, and refuses changes until it has connected again.
    await sh("virtx vm kill web1 --yes; systemctl restart virtqemud");
    await eventually("virtx vm start web1");
    await sh("virtx snapshot create web1 first; virtx vm backup web1; virtx backup verify web1");
  });

  await t.step("a Proxmox VM with UEFI on i440fx is imported as q35, and starts", async () => {
    await sh(PROXMOX_VM);
    const line = "virtx vm import-ova /vms/ds/pve/300.conf --datastore local=/vms/ds/pve";
    const preview = await sh(`${line} --dry-run`);
    const outcome = await sh(`${line}; virtx vm start moved; virtx vm kill moved --yes`);
    for (const text of [preview, outcome]) {
      assert.match(text, /firmware for the chipset pc, so the VM gets q35/);
    }
    assert.doesNotMatch(outcome, /UEFI variables/);
  });

  await t.step("a backup from a host with qxl is restored with another card, and starts", async () => {
    // libvirt asks QEMU again once its change time is another second.
    const changeQemu = (script: string): Promise<string> => sh(`${script}; sleep 1; touch ${RHEL_QEMU}`);
    await changeQemu(`cp ${REMOVED_MODULES}/* ${QEMU_MODULES}`);
    await sh(`virtx vm create --name desk ${SMALL} --video qxl
      virtx vm backup desk
      virtx vm delete desk --storage --now --yes`);
    await changeQemu(`cd ${QEMU_MODULES}; rm $(ls ${REMOVED_MODULES})`);
    await sh("virtx backup verify desk; virtx backup restore desk --dry-run");
    assert.match(await sh("virtx backup restore desk --yes"), /qxl, so the VM gets vga/);
    await sh("virtx vm start desk; virtx vm kill desk --yes");
  });

  await t.step("an upgrade of the package restarts virtxd, and its removal keeps the guests", async () => {
    const guests = await guestsIds();
    const daemon = await sh("cat /run/virtxd.pid");
    assert.notEqual(guests.trim(), "");
    await sh(`${RPM} --upgrade --replacepkgs --nodeps ${PACKAGE}`);
    await eventually("virtx vm get debian1 --state | grep running");
    assert.notEqual(await sh("cat /run/virtxd.pid"), daemon);
    await sh(`${RPM} --erase virtxd; test ! -e /usr/bin/virtxd`);
    assert.notEqual((await host.run(["pgrep", "--pidfile", "/run/virtxd.pid"])).code, 0);
    assert.equal(await guestsIds(), guests);
  });
});
