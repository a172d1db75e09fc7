// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The real libguestfs, for the built daemon on libvirt's test driver. Lab hosts cannot build its appliance.
 */
import assert from "node:assert/strict";
import { EXECUTABLE } from "../../../../scripts/executable.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { run } from "../../../support/run.ts";
import { guestfsEnvironment } from "../../../../scripts/test/guestfs.ts";

const NAMES = ['it\'s "a" | b', "two\nlines", "Grüße", "back\\", "a\\'b", "!x;}", "-"];
const DISKS = `
mkdir -p os/etc os/bin os/srv data/many
printf '/dev/sda / ext4 defaults 0 0\\nLABEL=data /srv ext4 defaults 0 0\\n' > os/etc/fstab
echo 12.0 > os/etc/debian_version
head -c 3M /dev/urandom > data/big
ln -s /srv/big os/link
(cd data/many && touch $(seq 1000 1999))
for disk in os data; do mke2fs -q -t ext4 -L $disk -d $disk ds/$disk.raw 32M; done`;

Deno.test("single files of a backup or a snapshot", async (t) => {
  const env = await guestfsEnvironment();
  await using root = await daemonStorage({ forExecutable: true });
  await using daemon = DaemonProcess.spawn(root, [], env, EXECUTABLE);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`);
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  await Deno.mkdir(root.at("data/many"), { recursive: true });
  for (const [at, name] of NAMES.entries()) {
    await Deno.writeTextFile(root.at(`data/many/${name}`), "x".repeat(at + 1));
  }
  await run("sh", "-ec", `cd ${root.path}; ${DISKS}`);
  await must("vm create --name web --memory 64MiB --disk path=/vms/ds/os.raw --disk path=/vms/ds/data.raw");
  await must("vm backup web");

  await t.step("a listing follows the guest's mounts, and has any name", async () => {
    const json = await must("backup files web /srv/many -o json");
    checkScene("backup files", json);
    const sizes = new Map(JSON.parse(json).map(({ name = "", bytes = 0 }) => [name, bytes]));
    assert.equal(sizes.size, 1_000 + NAMES.length);
    assert.deepEqual(NAMES.map((name) => sizes.get(name)), NAMES.map((_, at) => at + 1));
  });

  await t.step("a file is fetched through a link, and replaces nothing", async () => {
    const line = `backup files web /link --to ${root.at("big")}`;
    await must(line);
    await run("cmp", root.at("big"), root.at("data/big"));
    assert.match((await virtx(line)).stderr, /already exists/);
  });

  await t.step("a directory of one file system is fetched as an archive", async () => {
    await must(`backup files web /many --filesystem /dev/sdb --to ${root.at("many.tar")}`);
    await run("sh", "-ec", `cd ${root.path}; mkdir out; tar -xf many.tar -C out; diff -r out data/many`);
  });

  await t.step("a file is fetched from a snapshot, although the VM has lost it since", async () => {
    await must("snapshot create web before");
    const [layer] = [...Deno.readDirSync(root.at("ds"))].filter(({ name }) => name.startsWith("data.layer-"));
    const node = {
      driver: "qcow2",
      backing: null,
      file: { driver: "file", filename: root.at(`ds/${layer?.name}`) },
    };
    await run("qemu-io", "-c", "write -P 9 0 32M", `json:${JSON.stringify(node)}`);
    await must("snapshot create web after");
    await must(`snapshot files web before /link --to ${root.at("earlier")}`);
    await run("cmp", root.at("earlier"), root.at("data/big"));
    const json = await must("snapshot files web after / -o json");
    checkScene("snapshot files", json);
    assert.deepEqual(JSON.parse(json).map(({ name = "" }) => name).slice(0, 2), ["bin", "etc"]);
    // No reader is left.
    for (const name of ["before", "after"]) await must(`snapshot delete web ${name} --yes`);
  });

  await t.step("a file is fetched from the increment of a disk that has grown", async () => {
    await run("sh", "-ec", `cd ${root.path}; qemu-img convert -O qcow2 ds/os.raw ds/grown.qcow2`);
    await must("vm create --name grown --memory 64MiB --disk path=/vms/ds/grown.qcow2");
    await must("vm backup grown");
    await must("vm update grown --disk path=/vms/ds/grown.qcow2,size=64MiB");
    // The new file system reaches into the new space.
    await run(
      "sh",
      "-ec",
      `cd ${root.path}; head -c 40M /dev/urandom > os/large
      mke2fs -q -t ext4 -d os larger.raw 64M; qemu-img convert -n -O qcow2 larger.raw ds/grown.qcow2`,
    );
    await must("vm backup grown --incremental");
    assert.notEqual(JSON.parse(await must("backup list grown -o json")).at(-1).disks[0].parent, "");
    await must(`backup files grown /large --filesystem /dev/sda --to ${root.at("large")}`);
    await run("cmp", root.at("large"), root.at("os/large"));
  });

  await t.step("mistakes are named, and the backup is unchanged", async () => {
    assert.match((await virtx("backup files web etc")).stderr, /must begin with/);
    assert.match((await virtx("backup files web /nothing")).stderr, /has no file "\/nothing"/);
    assert.match((await virtx("backup files web --filesystem /dev/sdc")).stderr, /sda \(ext4\), .dev.sdb/);
    await must("backup verify web");
  });
});
