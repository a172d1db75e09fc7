// SPDX-License-Identifier: GPL-2.0-or-later
/** libvirt's test driver has no block jobs, so live imports are copied while their VM is off. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { esxiVmx, proxmoxConf, toEsxiDisk } from "../../../support/imports/originals.ts";
import { run } from "../../../support/run.ts";

const IMPORT_DB = "vm import-ova /vms/ds/one/db --datastore 5f-01=/vms/ds/two/";

Deno.test("VMs are imported from the files that ESXi and Proxmox run them from", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root, [], ["env", "VIRTX_TEST_STOP_AT=stream.copied"]);
  const server = await daemon.ready();
  const sh = (line: string): Promise<string> => run("sh", "-ec", `cd ${root.at("ds")}; ${line}`);
  const write = (name: string, text: string): Promise<void> =>
    Deno.writeTextFile(root.at(`ds/${name}`), text);
  const virtx = async (line: string, succeeds = true): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server ${server}`);
    assert.equal(code === 0, succeeds, `${line}: ${stderr}${stdout}`);
    return (stderr + stdout).replace(/\s+/g, " ");
  };
  const refuses = async (line: string, why: RegExp): Promise<void> =>
    assert.match(await virtx(line, false), why);
  await sh(`mkdir -p one/db two/db pve/images/100
    seq 50000 > a.raw; seq 7 60000 > b.raw; truncate -s 1049088 a.raw; truncate -s 2M b.raw
    ${toEsxiDisk("a.raw", "one/db/db.vmdk")}; ${toEsxiDisk("b.raw", "two/db/db.vmdk")}
    qemu-img convert -c -O qcow2 b.raw pve/images/100/vm-100-disk-0.qcow2
    qemu-img convert -O vmdk b.raw pve/images/100/vm-100-disk-1.vmdk
    qemu-img create -q -f qcow2 pve/vm-100-disk-0.raw 1G; truncate -s 1M pve/vm-100-disk-0.raw`);
  await write("one/db/db.vmx", esxiVmx("db", ["db.vmdk", "/vmfs/volumes/5f-01/db/db.vmdk"]));

  await t.step("disks of the same name in two datastores stay apart", async () => {
    await refuses("vm import-ova /vms/ds/one/db", /--datastore 5f-01=DIRECTORY/);
    await refuses(IMPORT_DB.replace("two", "one"), /both have their data/);
    await refuses(IMPORT_DB.replace("/vms/ds/two", "/mnt"), /must be below \/vms\/ds/);
    await virtx(`${IMPORT_DB} --name cold`);
    await sh("qemu-img compare a.raw cold/disk0.qcow2; qemu-img compare b.raw cold/disk1.qcow2");
  });

  await t.step("a descriptor only reaches the disks in the directories that the user names", async () => {
    await sh("ln -s ../one/db two/link");
    const refusals = {
      "%2Fvms%2Fds%2Ftwo%2Fdb%2Fdb.vmdk": /outside its archive/,
      "[two] ../one/db/db.vmdk": /outside its archive/,
      "[two] link/db.vmdk": /symbolic link/,
      "[two] web/disk0.qcow2": /not named like a disk/,
    };
    for (const [file, why] of Object.entries(refusals)) {
      await write("bad.vmx", esxiVmx("bad", [file]));
      await refuses("vm import-ova /vms/ds/bad.vmx --datastore two=/vms/ds/two", why);
    }
    const upload = ".virtxd/uploads/someone-a";
    await sh(`mkdir -p ${upload}; cp one/db/* ${upload}`);
    await refuses(IMPORT_DB.replace("one/db", upload), /outside its archive/);
  });

  await t.step("an original that seems to run is refused", async () => {
    for (const lock of ["one/db/db.vmx.lck", "one/db/db-1a2b.vswp", "two/db/.lck-0100"]) {
      await write(lock, "");
      await refuses(IMPORT_DB, /seems to be running.*--ignore-locks/);
      await refuses(`${IMPORT_DB} --dry-run`, /seems to be running/);
      await virtx(`${IMPORT_DB} --dry-run --ignore-locks`);
      if (lock.startsWith("one")) {
        await refuses(`vm import-ova ${root.at("ds/one/db")}`, /seems to be running/);
      }
      await Deno.remove(root.at(`ds/${lock}`));
    }
  });

  await t.step("live imports are completed, and one whose original changes is reported", async () => {
    await write("pve/100.conf", proxmoxConf("mail", ["lvm:vm-100-disk-0"]));
    await virtx(`vm import-ova ${root.at("ds/pve")} --name sent`);
    await sh("qemu-img compare -f raw pve/vm-100-disk-0.raw sent/disk0.qcow2");
    await refuses("vm import-ova /vms/ds/pve --bandwidth 1MiB", /needs --live/);
    await write("pve/100.conf", proxmoxConf("mail", ["nfs:100/vm-100-disk-1.vmdk"]));
    const live = "vm import-ova /vms/ds/pve --datastore nfs=/vms/ds/pve --live";
    await refuses(live, /import it without --live/);
    const volumes = ["nfs:100/vm-100-disk-0.qcow2", "nfs:100/vm-100-disk-1.vmdk", "lvm:vm-100-disk-0"];
    await write("pve/100.conf", proxmoxConf("mail", volumes));
    // The daemon's first copy halts before it is complete, so that of db cannot end before the change.
    await virtx(`${IMPORT_DB} --live --disk path=/vms/ds/db/disk0.qcow2,size=1GiB`);
    await sh("touch -d 2020-01-01 two/db/db-flat.vmdk");
    assert.match(await virtx(live), /disk1.qcow2" has to be copied before the start.*started/);
    await virtx("vm kill db mail --yes");
    const isIdle = async (): Promise<true | undefined> => {
      daemon.kill("SIGCONT");
      return (await (await fetch(`${server}/operations?state=running`)).json()).items.length === 0 ||
        undefined;
    };
    await until("the copies", isIdle, 120_000, 250);
    await sh(`qemu-img compare a.raw db/disk0.qcow2; qemu-img compare b.raw mail/disk0.qcow2
      qemu-img compare b.raw mail/disk1.qcow2; qemu-img compare -f raw pve/vm-100-disk-0.raw mail/disk2.qcow2`);
    const problems = await until(
      "the problem",
      async () => {
        const text = await (await fetch(`${server}/problems`)).text();
        return text.includes("disk_source_damaged") ? text : undefined;
      },
      60_000,
      250,
    );
    assert.match(problems, /db\/disk1.qcow2.. may have wrong data/);
    assert.doesNotMatch(problems, /disk[02].qcow2/);
  });
});
