// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { emptyIso, item, ovf, PROXMOX, PROXMOX_UUID, vma } from "../support/imports/samples.ts";

const IMAGES = "/var/lib/libvirt/images", UUID = "b1000000-0000-4000-8000-000000000036";
const disk = (name: string, format: string, dev: string, bus: string): string =>
  `<disk type='file'><driver name='qemu' type='${format}'/><source file='${IMAGES}/${name}'/>
  <target dev='${dev}' bus='${bus}'/></disk>`;
const DEB = `<domain type='qemu'><name>deb</name><uuid>${UUID}</uuid><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type><boot dev='hd'/></os><cpu mode='maximum'/><devices>
  ${disk("deb.qcow2", "qcow2", "vda", "virtio")}${disk("data.img", "qcow2", "vdb", "virtio")}
  ${disk("old", "raw", "hdc", "ide")}</devices></domain>`;

Deno.test("VMs move in from libvirt, VMware and Proxmox", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab);
  const host = lab.host(1), desk = await CliHost.set(cluster, 1);
  const sh = (line: string, stdin = "") => host.exec(["sh", "-ec", `cd /vms/ds; ${line}`], { stdin });
  const flags = "--cpu-model maximum --net bridge=br0,vlan=0";
  await sh("seq 40000 > d.raw; truncate -s 1M d.raw");

  await t.step("libvirt's disks move to a pool, off and running", async () => {
    await sh(
      `mkdir -p ${IMAGES}; cp d.raw ${IMAGES}/old; cd ${IMAGES}; cp old base
      for f in deb.qcow2 data.img; do qemu-img create -f qcow2 -F raw -b base $f; done
      virsh define /dev/stdin`,
      DEB,
    );
    await until("virtxd to list it", () => cluster.vm(1, UUID), 60_000);
    assert.match(await desk.must("virtx vm import deb --dry-run"), /move-disk/);
    await desk.must("virtx vm import deb --yes");
    const commands = ["vm clone deb two", "snapshot create deb one", "vm backup deb", "vm template deb base"];
    for (const command of [...commands, `vm update deb --disk ${IMAGES}/deb.qcow2,size=8MiB`]) {
      assert.match((await desk.sh(`virtx ${command}`)).stderr, /move-disk/);
    }
    const places = () =>
      sh("virsh dumpxml --inactive deb | sed -n '/<disk/,/<.disk/p' | grep -E 'target|address'");
    const before = await places();
    await desk.must("virtx vm move-disk deb data.img /vms && virtx vm start deb");
    await desk.must("virtx vm move-disk deb deb.qcow2 /vms && virtx vm move-disk deb old /vms");
    await desk.must("virtx vm kill deb --yes");
    assert.equal(await places(), before);
    await sh(`rm ${IMAGES}/*; for f in deb data old; do qemu-img compare d.raw deb/$f.qcow2; done`);
    await desk.must("virtx vm update deb --disk /vms/ds/deb/deb.qcow2,size=8MiB");
    for (const command of commands) await desk.must(`virtx ${command}`);
  });

  await t.step("an OVF folder, and its export", async () => {
    await sh(
      `mkdir in; cat > in/a.ovf; cp d.raw in/tools.iso
      qemu-img convert -O vmdk -o subformat=twoGbMaxExtentSparse d.raw in/os.vmdk`,
      ovf(item(15, 9, { HostResource: "ovf:/file/cd" })),
    );
    assert.match(await desk.must(`virtx vm import-ova /vms/ds/in ${flags} --dry-run`), /00:50:56:aa:00:07/);
    await desk.must(`virtx vm import-ova /vms/ds/in ${flags} --size s --start`);
    await desk.must("virtx vm kill Mail-server --yes && virtx vm export-ova Mail-server /vms/ds/a.ova");
    await desk.must("virtx vm import-ova /vms/ds/a.ova --name copy --net bridge=br0");
    await sh("qemu-img compare d.raw copy/disk0.qcow2; cmp d.raw Mail-server/cd0.iso");
  });

  await t.step("a Proxmox backup, and a compressed image", async () => {
    const archive = Buffer.concat(vma(PROXMOX, { "drive-virtio1": Buffer.from(await sh("cat d.raw")) }));
    await sh("base64 -d | lzop > a.vma.lzo; xz -k d.raw", archive.toString("base64"));
    await desk.must(`virtx vm import-ova /vms/ds/a.vma.lzo ${flags} --start`);
    assert.match(await sh(`virsh dumpxml ${PROXMOX_UUID}`), /bc:24:11:00:00:01/);
    await sh("qemu-img compare -U d.raw mail/disk0.qcow2");
    assert.match(await desk.must("virtx image add d /vms/ds/d.raw.xz"), /added \(raw, 1 MiB\)/);
  });

  await t.step("local files are uploaded, and an ISO is attached by name", async () => {
    await sh(
      "base64 -d > /vms/a.iso; head -c 70M /dev/urandom >> /vms/a.iso; mv in /vms",
      emptyIso().toString("base64"),
    );
    assert.match(await desk.must("virtx image add setup /vms/a.iso"), /added \(iso/);
    const command = `virtx vm import-ova /vms/in ${flags} --name up --cdrom setup`;
    await desk.must(`${command} --dry-run`);
    await sh("truncate -s 70000 .virtxd/uploads/*/os-s001.vmdk"); // as if it had been interrupted
    await desk.must(`${command} --start`);
    await sh(
      "cmp /vms/a.iso .iso/setup.iso; qemu-img compare -U d.raw up/disk0.qcow2; rmdir .virtxd/uploads",
    );
    assert.match((await desk.sh("virtx image delete setup --yes")).stderr, /drive of VM "up"/);
  });
});
