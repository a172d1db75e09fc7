// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { esxiVmx, proxmoxConf, toEsxiDisk } from "../../../support/imports/originals.ts";
import { installDebian, installGuestfs } from "../../../long/support/foreign_debian.ts";
import { finishCopy, uuidOf } from "../../../long/support/live_imports.ts";

const BOOT_MS = 12 * 60_000;
const PROXMOX_DISK = "/vms/nas/images/100/vm-100-disk-0.raw";
/** At this rate the copy takes 17 minutes. */
const FLAGS = "--live --bandwidth 1MiB --cpu-model qemu64 --net bridge=br0";

Deno.test("Debian answers at its old address while its disk is still being copied", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host(1);
  await using cluster = await LabCluster.start(lab, { env: await installGuestfs(host) });
  const desk = await CliHost.set(cluster);
  const addressOf = (last: number): string => host.address.replace(/\d+$/, String(last));
  await desk.must("mkdir -p /vms/nas/db /vms/nas/images/100 /vms/ds/old");
  await installDebian(host, "/vms/db.raw", "ens192", addressOf(192));
  await installDebian(host, PROXMOX_DISK, "ens18", addressOf(118));
  await desk.must(`set -e; ${toEsxiDisk("/vms/db.raw", "/vms/nas/db/db.vmdk")}; rm /vms/db.raw
    echo '${esxiVmx("db", ["db.vmdk"], 384)}' > /vms/nas/db/db.vmx
    echo '${proxmoxConf("mail", ["nas:100/vm-100-disk-0.raw"], 384)}' > /vms/nas/100.conf
    mount -o bind,ro /vms/nas /vms/ds/old`);
  const checksums = (): Promise<string> => desk.must("find /vms/nas -type f | sort | xargs cksum");
  const before = await checksums();

  const guests = [
    { name: "db", address: addressOf(192), source: "/vms/ds/old/db --keep-nic-names" },
    { name: "mail", address: addressOf(118), source: "/vms/ds/old/100.conf --datastore nas=/vms/ds/old" },
  ];
  for (const { name, address, source } of guests) {
    await t.step(source, async () => {
      const { code, stdout, stderr } = await desk.sh(`virtx vm import-ova ${source} ${FLAGS}`, 2 * BOOT_MS);
      assert.equal(code, 0, stderr);
      assert.doesNotMatch(stdout + stderr, /NIC(?!s become e1000e)/);
      const uuid = await uuidOf(desk, name);
      // Only the guest can refuse a connection to its address.
      const knock = `LC_ALL=C timeout 5 bash -c ': < /dev/tcp/${address}/9'`;
      const answers = async (): Promise<true | undefined> =>
        /refused/.test((await desk.sh(knock)).stderr) || undefined;
      await until(`an answer from ${address}`, answers, BOOT_MS, 2_000).catch(async (cause) => {
        throw new Error((await desk.sh(`tail -n 40 /var/log/libvirt/qemu/${uuid}-console.virtx`)).stdout, {
          cause,
        });
      });
      assert.match(await desk.must(`virsh blockjob ${uuid} sda 2>&1`), /Block Pull/);
      await finishCopy(desk, uuid);
      await until("an answer after the copy", answers, 60_000);
      await desk.must(`virtx vm kill ${name} --yes && qemu-img check -r leaks /vms/ds/${name}/disk0.qcow2`);
    });
  }

  await t.step("the originals are unchanged, and no longer needed", async () => {
    assert.equal(await checksums(), before);
    const names = guests.map(({ name }) => name).join(" ");
    await desk.must(`umount /vms/ds/old && virtx vm start ${names} && virtx vm kill ${names} --yes`);
  });
});
