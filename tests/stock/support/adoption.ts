// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps of adoption_test.ts. Each needs what the previous one has left. */
import assert from "node:assert/strict";
import type { StockHost } from "./stock_host.ts";
import { StockVm } from "./stock_vm.ts";

const IMAGES = "/var/lib/libvirt/images";
const UUID = "7d1f0c52-5b0e-4c57-9a44-0d6f3e2a9b10";
const DOMAIN = `<domain type='qemu'><name>old</name><uuid>${UUID}</uuid><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <devices><disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>
  <source file='${IMAGES}/old.qcow2'/><target dev='vda' bus='virtio'/></disk></devices></domain>`;

export function oldVm(host: StockHost): StockVm {
  return new StockVm(host, "old", UUID, { domain: "old", directory: IMAGES });
}

export const ADOPTION_STEPS: Readonly<Record<string, (vm: StockVm) => Promise<void>>> = {
  async "virtxd install points to the directory of a running guest"({ on: host }) {
    const said = await host.must(`qemu-img create -q -f qcow2 ${IMAGES}/old.qcow2 8M
      echo "${DOMAIN}" | virsh "define /dev/stdin; start old"
      mkdir -p /vms/ds /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml
      virtxd install 2>&1`);
    assert.ok(said.includes(`storage adopt '${IMAGES}'`), said);
  },

  async "the guest is adopted without a restart, and its backups stay incremental"(vm) {
    const guests = await vm.on.guests();
    await vm.backUp("full");
    await vm.virtx(`storage adopt ${IMAGES} --yes`);
    await vm.virtx("vm import @ --yes");
    await vm.write();
    await vm.backUp("incremental");
    assert.equal(await vm.on.guests(), guests);
  },

  async "snapshots merge into the file that it has open by its former path, which grows"(vm) {
    for (const name of ["a", "b"]) {
      await vm.virtx(`snapshot create @ ${name}`);
      await vm.write();
    }
    await vm.virtx("vm update @ --disk /vms/ds/images/old.qcow2,size=16MiB");
    await vm.backUp("full");
    for (const name of ["a", "b"]) await vm.virtx(`snapshot delete @ ${name} --yes`);
    await vm.check(0);
  },

  async "after a reboot it starts from the pool, and merges an earlier snapshot"(vm) {
    await vm.virtx("snapshot create @ c");
    await vm.write();
    await vm.virtx("vm kill @ --yes");
    await vm.on.reboot();
    await vm.on.shows("systemctl is-active virtxd", /^active$/m);
    await vm.virtx("vm start @");
    assert.match(await vm.profile(), /"\/vms\/ds\/images\/old\.qcow2"/);
    await vm.virtx("snapshot delete @ c --yes");
    await vm.check(0);
  },

  async "after the undo, virsh starts it as before"(vm) {
    await vm.virtx("vm kill @ --yes");
    await vm.virtx(`storage adopt ${IMAGES} --undo --yes`);
    assert.doesNotMatch(
      await vm.on.must("virsh start old; findmnt; ls /etc/systemd/system"),
      /vms.ds.images/,
    );
    await vm.check(0);
  },
};
