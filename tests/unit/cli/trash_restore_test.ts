// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../support/daemon_process.ts";
import { run } from "../../support/run.ts";

Deno.test("trash restore", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`);
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const diskOf = async (vm: string) =>
    JSON.parse((await virtx(`vm get ${vm} -o json`)).stdout).def.disks[0].path;
  const FIRST = "/vms/ds/web/disk0.qcow2";
  await must("vm create --name web --memory 64MiB --disk size=2MiB");
  await must("vm backup web");

  await t.step("the command that a restore names undoes it", async () => {
    const [, command = ""] = /virtx (trash restore \S+ --yes)/.exec(await must("backup restore web --yes")) ??
      [];
    const restored = await diskOf("web");
    assert.match(await must("trash list"), /replaced by a restore/);
    assert.ok((await must("trash restore web --dry-run")).includes(`${FIRST} replaces ${restored}`));
    assert.match((await virtx("trash restore we --yes")).stderr, /a prefix is not enough/);
    assert.match(await must(command), /web: undone: .*to redo it: virtx trash restore/);
    assert.equal(await diskOf("web"), FIRST);
    assert.match(await must("trash list"), /replaced by an undo/);
  });

  await t.step("a script has to choose between the undo and the files alone", async () => {
    assert.match((await virtx("trash restore web")).stderr, /Roll web back.*pass --yes/);
    assert.match(await must("trash restore web --files-only"), /web: restored: 1 file/);
    assert.equal(await diskOf("web"), FIRST);
  });

  await t.step("a name means the deleted VM, unless a newer one has entries too", async () => {
    await must("backup restore web --yes");
    await must("snapshot create web one");
    await must("vm delete web --storage --yes");
    assert.match(
      (await virtx("trash empty web --yes")).stderr,
      /matches 2 .*replaced by a restore.*deleted VM/s,
    );
    assert.match(await must("trash restore web"), /defined again/);
    assert.ok((await must("trash restore web --dry-run")).includes(`${FIRST} replaces`));
    await must("vm delete web --storage --yes");
    await must("vm create --name web --memory 64MiB --disk size=2MiB --disk size=2MiB");
    await must(`vm update web --remove-disk ${await diskOf("web")} --storage --yes`);
    assert.match((await virtx("trash restore web")).stderr, /matches 3 .*deleted VM.*removed disk.* exists/s);
  });

  await t.step("another name moves the files, with their snapshots", async () => {
    const entries: { id: string; kind: string }[] = JSON.parse(await must("trash list -o json"));
    const id = entries.find(({ kind }) => kind === "vm")?.id;
    assert.match(await must(`trash restore ${id} --name old`), /defined again as old, with 3 files\n/);
    const disk = await diskOf("old");
    const layer = [...Deno.readDirSync(root.at("ds/old"))].find(({ name }) => name.includes(".layer-"));
    assert.match(disk, /^\/vms\/ds\/old\//);
    assert.ok(JSON.stringify(await run("qemu-img", "info", root.at(`ds/old/${layer?.name}`))).includes(disk));
    await must("snapshot revert old one --yes");
    await must("snapshot delete old one --yes");
    assert.equal([...Deno.readDirSync(root.at("ds/old"))].length, 1);
  });
});
