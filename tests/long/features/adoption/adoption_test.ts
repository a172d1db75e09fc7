// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { IMAGES, OldHost, POOL } from "../../../lab/support/old_host.ts";

Deno.test("an existing libvirt host is adopted in place", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using _cluster = await LabCluster.start(lab);
  const old = new OldHost(lab.host(1));
  const adopt = `virtx storage adopt ${IMAGES} --host virt1 --yes`;
  const refuses = (command: string, why: RegExp): Promise<void> =>
    old.sh(`! ${command}`).then((output) => assert.match(output, why));
  await old.define("live", "live.qcow2");
  await old.define("off", "off.img", "images:data.qcow2");
  await old.sh(
    `virsh pool-create-as images dir --target ${IMAGES}; virtx vm start live; virtx vm backup live`,
  );
  const ids = async (): Promise<unknown> => [await old.diskIds("live"), await old.diskIds("off")];
  const sources = (): Promise<string> =>
    old.sh("ls -i; for vm in live off; do virsh domblklist --details --inactive $vm; done");
  const before = { ids: await ids(), sources: await sources(), guest: await old.sh("virsh domid live") };

  await t.step("only a directory with disks becomes a pool, and it hides nothing", async () => {
    await old.sh("mkdir -p /var/lib/other /vms/ds/used; touch /vms/ds/used/a.raw");
    await refuses(adopt.replace(IMAGES, "/var/lib/other"), /no VM of this host has a disk/);
    await refuses(`${adopt} --name used`, /is taken/);
    await refuses("virtx snapshot create live one", /storage adopt \/var\/lib\/libvirt\/images/);
    await old.sh(`${adopt} --dry-run; test ! -e ${POOL}`);
    checkScene("storage adopt", await old.sh(`${adopt} -o json 2>/dev/null`));
    await refuses(`${adopt} --name second`, /already the pool/);
  });

  await t.step("disks that are not imported yet are no orphans, and no other VM gets them", async () => {
    await refuses(
      `virtx vm create --name thief --memory 64MiB --host virt1 --disk ${POOL}/data.qcow2`,
      /"off"/,
    );
    await refuses(`virtx storage trash ${POOL}/data.qcow2 --dry-run`, /"off"|no orphan|not an orphan/);
    assert.doesNotMatch(await old.sh("virtx storage files images --kind orphan"), /qcow2/);
  });

  await t.step("libvirt's snapshots and overlays are named", async () => {
    await old.define("odd", "odd.img", "overlay.qcow2");
    await old.sh(
      "qemu-img create -f qcow2 base 8M; qemu-img rebase -u -F qcow2 -b base overlay.qcow2; virsh snapshot-create-as odd monday",
    );
    const list = await old.sh("virtx snapshot list odd");
    const verdict = await old.sh("virtx vm import odd --dry-run -o json");
    await old.sh("virsh undefine odd --snapshots-metadata; rm odd.img overlay.qcow2 base");
    await old.eventually("! virtx vm get odd");
    for (const text of [list, verdict]) assert.match(text, /monday.*virsh snapshot-delete/);
    assert.match(verdict, /snapshots refer to its name[^]*has a backing file/);
  });

  await t.step("the import and its undo keep files and IDs", async () => {
    assert.match(await old.sh("virtx vm import --all --yes -o json"), /off.img.qcow2/);
    assert.deepEqual(await ids(), before.ids);
    await old.sh(`${adopt} --undo; ! mountpoint ${POOL}`);
    assert.deepEqual(await ids(), before.ids);
    assert.equal(await sources(), before.sources);
  });
  await old.sh(`${adopt}; virtx vm import --all --yes`);

  await t.step("a backup chain continues, and folds", async () => {
    await old.write("live", 2);
    await old.sh("virtx vm backup live");
    const [first, second] = JSON.parse(await old.sh("virtx backup list live -o json"));
    assert.equal(second.disks[0].parent, first.name, JSON.stringify(second));
    await old.sh("virtx vm backup live");
    for (const { name } of [second, first]) {
      await old.sh(`virtx backup verify live; virtx backup delete live ${name} --fold --yes`);
    }
    await old.sh(`virtx backup verify live
      virtx backup restore live --name restored --host virt1`);
    await old.assertPattern("restored", 2);
  });

  await t.step("a guest that was never restarted merges snapshots, and migrates", async () => {
    for (const pattern of [3, 4]) {
      await old.sh(`virtx snapshot create live s${pattern}`);
      await old.write("live", pattern);
    }
    await refuses(`${adopt} --undo`, /has snapshots|managed disk/);
    await old.sh(`for name in s3 s4; do virtx snapshot delete live $name --yes; done
      qemu-io -r -U -c 'read -P 4 0 64k' live.qcow2; ! ls live.layer-*`);
    assert.equal(await old.sh("virsh domid live"), before.guest);
    const other = new OldHost(lab.host(2));
    await other.sh(`${adopt.replace("virt1", "virt2")}; virtx vm migrate live --host virt2 --copy-disks`);
    await other.assertPattern("live", 4);
    assert.doesNotMatch(await other.sh("virsh dumpxml live --inactive"), /former-paths/);
    await other.sh(`virsh domblklist live | grep ${POOL}; virsh domblklist live --inactive | grep ${POOL}`);
  });

  await t.step("such a guest moves a disk, and resumes from its memory", async () => {
    await old.define("late", "late.qcow2", "moved.qcow2");
    await old.sh(`virtx vm start late; virtx vm import late --yes; virtx vm move-disk late moved.qcow2 /vms
      virtx snapshot create late warm --memory`);
    await old.write("late", 5);
    await old.sh("virtx snapshot revert late warm --yes");
    await old.assertPattern("late", 1);
    assert.doesNotMatch(await old.sh("virsh dumpxml late; virsh dumpxml late --inactive"), /libvirt\/images/);
  });

  await t.step("a stopped VM can do every job, and keeps the disks that its user wants", async () => {
    await old.sh(`virtx vm update off --disk ${POOL}/off.img.qcow2,size=16MiB; virtx vm sparsify off
      virtx vm clone off off2; virtx vm template off base; virtx vm export-ova off /vms/ds/off.ova
      virtx vm backup off; virtx snapshot create off one; virtx snapshot delete off one --yes
      virtx vm update off --disk ${POOL}/data.qcow2,man=managed; virtx vm delete off --storage --yes
      test -e off.img.qcow2; test ! -e data.qcow2`);
    await old.assertPattern("off2", 1);
  });

  await t.step("a backup from before the adoption is restored in place", async () => {
    await old.define("back", "back.qcow2");
    await old.sh(`virtx vm start back; virtx vm backup back; virtx vm import back --yes
      virtx vm kill back --yes; virtx vm start back; virsh domblklist back | grep ${POOL}`);
    await old.write("back", 6);
    await old.sh("virtx vm kill back --yes; virtx backup restore back --yes");
    await old.assertPattern("back", 1);
  });
});
