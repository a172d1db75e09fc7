// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { packOva, packVma } from "../lab/support/foreign_archives.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { APPLIANCE, emptyIso, item, ovf, PROXMOX, PROXMOX_UUID } from "../support/imports/samples.ts";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import { installGuestImage } from "../lab/support/lab_daemon.ts";

const IMAGES = "/var/lib/libvirt/images", UUID = "b1000000-0000-4000-8000-000000000036";
const disk = (
  name: string,
  format: string,
  dev: string,
  bus: string,
): string => `<disk type='file'><driver name='qemu' type='${format}'/><source file='${IMAGES}/${name}'/>
  <target dev='${dev}' bus='${bus}'/></disk>`;
const DEB = `<domain type='qemu'><name>deb</name><uuid>${UUID}</uuid><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type><boot dev='hd'/></os><cpu mode='maximum'/><devices>
  ${disk("deb.qcow2", "qcow2", "vda", "virtio")}${disk("data.img", "qcow2", "vdb", "virtio")}
  ${disk("old", "raw", "hdc", "ide")}</devices></domain>`;

Deno.test("VMs move in from libvirt, appliances and Proxmox", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab);
  const host = lab.host(1), desk = await CliHost.set(cluster, 1);
  const sh = (line: string, stdin = "") => host.exec(["sh", "-ec", `cd /vms/ds; ${line}`], { stdin });
  const flags = "--cpu-model maximum --net bridge=br0,vlan=0";
  await sh("seq 40000 > d.raw; truncate -s 1M d.raw");
  await installGuestImage(host, "/vms/ds/guest.qcow2");
  const inGuest = async (name: string, line: string) => {
    const uuid = await desk.must(`virtx vm get ${name} -o 'template={uuid}'`);
    await using terminal = await GuestConsole.open(host, uuid.trim());
    await terminal.up();
    await terminal.send(`run ${line}`);
    return (await terminal.expect(/guest ran: (.*) \./))[1] ?? "";
  };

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

  await t.step("volumes of a libvirt pool move too, under a guest that boots from them", async () => {
    const uuid = UUID.replace("b1", "b2");
    await sh(
      `cp guest.qcow2 ${IMAGES}/deb.qcow2; qemu-img convert -O qcow2 d.raw ${IMAGES}/data.img; cp d.raw ${IMAGES}/old
      virsh pool-create-as images dir --target ${IMAGES}; virsh define /dev/stdin`,
      DEB.replace(UUID, uuid).replace(">deb<", ">vol<").replace(">64<", ">128<").replace(
        "<devices>",
        "$&<serial type='pty'/>",
      )
        .replaceAll("type='file'", "type='volume'").replaceAll(`file='${IMAGES}/`, "pool='images' volume='"),
    );
    await until("virtxd to list it", () => cluster.vm(1, uuid), 60_000);
    assert.match(await desk.must("virtx vm import vol --dry-run"), /move-disk VM images:deb.qcow2/);
    await desk.must("virtx vm import vol --yes && virtx vm move-disk vol deb.qcow2 /vms");
    await desk.boot(uuid);
    await desk.must("virtx vm move-disk vol images:data.img /vms && virtx vm move-disk vol old /vms");
    assert.equal(await inGuest("vol", "head -n 2 /dev/vdb"), "1 2");
    await desk.must("virtx vm kill vol --yes && virtx vm clone vol vol2");
    await sh("for n in 1 2; do qemu-img compare d.raw vol2/disk$n.qcow2; done");
  });

  await t.step("an appliance gets its properties, and comes back from its export", async () => {
    await packOva(host, "/vms/app.ova", APPLIANCE, "/vms/ds/guest.qcow2");
    await desk.must(
      `virtx vm import-ova /vms/app.ova ${flags} --name app --size s --memory 256MiB --firmware uefi --property password=sesame`,
    );
    await sh("grep -aq sesame app/ovf-env0.iso");
    await desk.must("virtx vm start app && virtx vm kill app --yes");
    // A mark in the spare area tells its variables from the firmware's template.
    const uuid = (await desk.must("virtx vm get app -o 'template={uuid}'")).trim();
    await sh(`f=nvram/${uuid}.fd; printf mark | dd of=$f bs=1 seek=$(($(stat -c %s $f) - 4)) conv=notrunc`);
    await desk.must("virtx snapshot create app before");
    assert.match(
      await desk.must("virtx vm export-ova app /vms/ds/app.ova"),
      /snapshots are left out: before/,
    );
    const ownVariables = async () => {
      const uuid = (await desk.must("virtx vm get app -o 'template={uuid}'")).trim();
      return await sh(`md5sum < nvram/${uuid}.fd`);
    };
    const variables = await ownVariables();
    await desk.must("virtx vm delete app --storage --yes && virtx vm import-ova /vms/ds/app.ova --trust");
    assert.equal(await ownVariables(), variables);
    await desk.must("virtx vm start app && virtx vm kill app --yes");
  });

  await t.step("an export keeps the TPM state and a device of virsh", async () => {
    const uuidOf = async (name: string) =>
      (await desk.must(`virtx vm get ${name} -o 'template={uuid}'`)).trim();
    const state = async (name: string) =>
      sh(`md5sum < /var/lib/libvirt/swtpm/${await uuidOf(name)}/tpm2/tpm2-00.permall`);
    await desk.must(
      "virtx vm create --name key --memory 64MiB --disk 8MiB --cpu-model maximum --tpm --start",
    );
    await desk.must("virtx vm kill key --yes");
    await sh(`virsh attach-device ${await uuidOf("key")} /dev/stdin --config`, "<sound model='ich6'/>");
    await desk.must("virtx vm export-ova key /vms/ds/key.ova --tpm-state");
    await desk.must("virtx vm import-ova /vms/ds/key.ova --trust --name key2");
    assert.equal(await state("key2"), await state("key"));
    await desk.must("virtx vm start key2 && virtx vm kill key2 --yes");
    assert.match(await sh(`virsh dumpxml ${await uuidOf("key2")}`), /<sound/);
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
    await packVma(host, "/vms/ds/a.vma.lzo", PROXMOX, "/vms/ds/d.raw");
    await sh("xz -k d.raw");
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
    await sh("cd .virtxd/uploads/*; f=os-s001.vmdk; head -c 70000 $f > $f.part; rm $f"); // as if interrupted
    await desk.must(`${command} --start`);
    await sh(
      "cmp /vms/a.iso .iso/setup.iso; qemu-img compare -U d.raw up/disk0.qcow2; rmdir .virtxd/uploads",
    );
    assert.match((await desk.sh("virtx image delete setup --yes")).stderr, /drive of VM "up"/);
  });
});

Deno.test("a team moves in with only a scoped token", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster), virtx = "VIRTX_CONFIG=$PWD/team.toml virtx";
  const { stdout, stderr } = await desk.sh(
    "virtx token create green --role operator --custom team=green --max-disk 200MiB",
  );
  await desk.must(`echo ${stdout.trim()} | ${virtx} login virt1 ${/--fingerprint \S+/.exec(stderr)?.[0]}`);

  await t.step("the client uploads a split VMDK, and imports a folder on another host", async () => {
    await desk.must(`set -e; mkdir in; seq 40000 > d.raw; truncate -s 1M d.raw
      echo ${btoa(APPLIANCE.replace("os.vmdk", "os.qcow2"))} | base64 -d > in/a.ovf
      qemu-img convert -O qcow2 d.raw in/os.qcow2; qemu-img convert -O vmdk -o subformat=twoGbMaxExtentFlat d.raw d.vmdk
      ${virtx} image add d d.vmdk
      ${virtx} vm import-ova in --host virt2 --cpu-model maximum --property password=sesame
      qemu-img compare d.raw /vms/ds/Mail-server/disk0.qcow2; truncate -s 199M big.raw`);
    assert.match((await desk.sh(`${virtx} image add big big.raw`)).stderr, /of 200 MiB left/);
  });
});
