// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { Mounted } from "../../support/mounted.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("commands choose free disk paths, and tell what becomes of disks", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const virtx = async (line: string, succeeds = true): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code === 0, succeeds, `${line}: ${stderr}`);
    return line.includes(" -o ") ? stdout : stdout + stderr;
  };
  const paths = async (vm: string) => (await virtx(`vm disks ${vm} -o template={path}`)).trim().split("\n");
  const disk = (n: number) => `/vms/ds/web/disk${n}.qcow2`;
  const file = daemon.root.at("web.yaml");
  await virtx("vm create --name web --memory 64MiB --disk 2MiB");
  await virtx("vm backup web");
  await virtx("vm update web --name old");

  await t.step("backups are listed under the VM's current name", async () => {
    assert.match(await virtx("backup list"), /^old /m);
    assert.equal(await virtx("backup list old -o template={vmname}"), "old\n");
  });

  await t.step("generated paths skip those of a renamed VM, and typed ones do not", async () => {
    await Deno.writeTextFile(file, `{name: web, memory: 64MiB, disks: [{size: 1MiB, path: ${disk(0)}}]}`);
    for (const how of [`-f ${file}`, `--name web --memory 64MiB --disk ${disk(0)},size=1MiB`]) {
      assert.match(await virtx(`vm create ${how}`, false), /disk0\.qcow2/);
    }
    assert.match(await virtx("vm clone old web --pool /vms --dry-run"), /disk1\.qcow2/);
    await Deno.writeTextFile(file, "{name: web, memory: 64MiB, disks: [{size: 4MiB}]}");
    await virtx(`vm create -f ${file} --disk 1MiB --disk 1MiB`);
    assert.deepEqual(await paths("web"), [1, 2, 3].map(disk));
  });

  await t.step("an update names the trash and unmanaged disks", async () => {
    assert.match(await virtx(`vm update web --remove-disk ${disk(3)} --storage`), /in the trash until/);
    assert.doesNotMatch(await virtx(`vm update web --remove-disk ${disk(2)}`), /trash/);
    assert.match(await virtx(`vm update web --disk ${disk(2)}`), /disk2\.qcow2 is unmanaged/);
    assert.match(await virtx(`vm update web --remove-disk ${disk(2)} --storage --dry-run`), /is kept/);
  });

  await t.step("dry runs fail if the trash cannot take the disks", async () => {
    await using _mount = await Mounted.tmpfs(daemon.root.at("ds/.virtxd/trash"), "1m");
    for (const line of ["vm delete web", `vm update web --remove-disk ${disk(1)}`]) {
      assert.match(await virtx(`${line} --storage --dry-run`, false), /the trash cannot take/);
    }
    await virtx("vm delete web --storage --now --dry-run");
  });

  await t.step("a deletion and its dry run name the disks that stay", async () => {
    assert.match(
      await virtx("vm delete web --storage --dry-run"),
      /would delete .*disk1.*\n.*would keep .*disk2/,
    );
    const [{ deleteddisks, keptdisks }] = JSON.parse(await virtx("vm delete web --dry-run -o json"));
    assert.deepEqual([deleteddisks, keptdisks], [[], [1, 2].map(disk)]);
    assert.match(await virtx("vm delete web --storage --yes"), /are kept: \/vms\/ds\/web\/disk2\.qcow2$/m);
  });

  await t.step("--image fills the first disk of a file", async () => {
    await virtx(`image add base ${disk(0)}`);
    await virtx(`vm create -f ${file} --name imaged --image base`);
    assert.deepEqual(await paths("imaged"), ["/vms/ds/imaged/disk0.qcow2"]);
    const { disks: [{ image, size }] } = JSON.parse(
      await virtx(`vm create -f ${file} --image base --dry-run -o json`),
    );
    assert.deepEqual([image, size], ["base", "4MiB"]);
  });

  await t.step("errors name what was typed", async () => {
    const line = "vm create --name bad --memory 64MiB --disk 1MiB";
    assert.match(
      await virtx(`${line} --image base`, false),
      /"bad": disk 1 size must be at least the 2 MiB/,
    );
    for (const flag of ["--backup-every", "--backup-keep", "--start-order"]) {
      assert.match(await virtx(`${line} ${flag} daily`, false), new RegExp(`${flag}:? +must`));
    }
  });

  await t.step("flags take the usual spellings", async () => {
    const line = "vm create --name typed --memory 64MiB --disk 1MiB,bus=virtio --dry-run -o json " +
      "--net network=default --address 192.0.2.9/24 --dns 192.0.2.1,192.0.2.2 --package git,vim";
    const { dns, packages } = JSON.parse(await virtx(line)).cloud_init;
    assert.deepEqual([dns, packages], [["192.0.2.1", "192.0.2.2"], ["git", "vim"]]);
  });
});
