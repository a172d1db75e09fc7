// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The real libguestfs, for the built daemon on libvirt's test driver. Lab hosts cannot build its appliance.
 * Each command that reads files boots that appliance, which takes half a minute without KVM.
 */
import assert from "node:assert/strict";
import { EXECUTABLE } from "../../../../scripts/executable.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { run } from "../../../support/run.ts";
import { sampleOf } from "../../../support/walk_length.ts";
import { guestfsEnvironment } from "../../../../scripts/test/guestfs.ts";

/** A lab test checks which disk of a snapshot libguestfs is given. */
const LISTED = sampleOf(["backup", "snapshot"], 1);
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

  if (LISTED.includes("backup")) {
    await t.step("a listing follows the guest's mounts, and has any name", async () => {
      const json = await must("backup files web /srv/many -o json");
      checkScene("backup files", json);
      const sizes = new Map(JSON.parse(json).map(({ name = "", bytes = 0 }) => [name, bytes]));
      assert.equal(sizes.size, 1_000 + NAMES.length);
      assert.deepEqual(NAMES.map((name) => sizes.get(name)), NAMES.map((_, at) => at + 1));
    });
  }

  await t.step("a file is fetched through a link, and replaces nothing", async () => {
    const line = `backup files web /link --to ${root.at("big")}`;
    await must(line);
    await run("cmp", root.at("big"), root.at("data/big"));
    assert.match((await virtx(line)).stderr, /already exists/);
  });

  if (LISTED.includes("snapshot")) {
    await t.step("a snapshot lists a file that the VM has lost since", async () => {
      await must("snapshot create web before");
      const [layer] = [...Deno.readDirSync(root.at("ds"))].filter(({ name }) =>
        name.startsWith("data.layer-")
      );
      const node = {
        driver: "qcow2",
        backing: null,
        file: { driver: "file", filename: root.at(`ds/${layer?.name}`) },
      };
      await run("qemu-io", "-c", "write -P 9 0 32M", `json:${JSON.stringify(node)}`);
      const json = await must("snapshot files web before /srv -o json");
      checkScene("snapshot files", json);
      assert.ok(JSON.parse(json).some(({ name = "", bytes = 0 }) => name === "big" && bytes === 3 * 2 ** 20));
      // No reader is left.
      await must("snapshot delete web before --yes");
    });
  }

  await t.step("a relative path is refused, and the backup is unchanged", async () => {
    assert.match((await virtx("backup files web etc")).stderr, /must begin with/);
    await must("backup verify web");
  });
});
