// SPDX-License-Identifier: GPL-2.0-or-later
/** The npm package on the Windows builds of npm, Node and Deno, under Wine. */
import assert from "node:assert/strict";
import { buildNpm, NPM_NAME } from "../../scripts/distribution/npm.ts";
import { exists } from "../../scripts/files.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { RemoteClient, tryEverydayWork } from "../lab/support/remote_client.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { TempDir } from "../support/temp_dir.ts";
import { windowsDeno, Wine } from "../long/support/wine.ts";

Deno.test("the npm package works on Windows", async (t) => {
  await using directory = await TempDir.create();
  await buildNpm(directory.at("work"), directory.path);
  await Deno.copyFile(await windowsDeno(), directory.at("deno.tgz"));
  await using wine = await Wine.start(directory.path);
  const install = ["npm", "install", "--global", "--offline", "--prefix=Z:\\tmp\\node", NPM_NAME, "deno.tgz"];
  const installed = await wine.run(["cmd", "/c", ...install], { timeoutMs: 300_000 });
  assert.equal(installed.code, 0, installed.stderr);
  const virtx = new RemoteClient(wine.command(["cmd", "/c", "virtx"]), directory);
  assert.match(await virtx.must("version"), /x86_64-pc-windows-msvc/);

  await t.step("what cannot work says what to do instead", async () => {
    assert.match((await virtx.run("vm list")).stderr, /run virtx login HOST/);
    assert.match((await virtx.run("provider install")).stderr, /use it in WSL/);
    assert.match((await virtx.run("vm screen web")).stderr, /with virtx ui/);
  });

  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const config = directory.at("wine/drive_c/users/root/.config/virtx");
  await tryEverydayWork(t, virtx, cli, { config, absolute: (name) => `Z:\\tmp\\${name}` });

  await t.step("apply reads all files of a directory, with CRLF; export avoids device names", async () => {
    await Deno.mkdir(directory.at("more"));
    for (const name of ["aux", "db"]) {
      const lines = ["kind: vm", `name: ${name}`, "memory: 64MiB", "disks: [{ size: 1MiB }]", ""];
      await Deno.writeTextFile(directory.at(`more/vm-${name}.yaml`), lines.join("\r\n"));
    }
    await virtx.must("apply .\\more --yes");
    await virtx.must("export all --kind vm");
    const files = Array.from(Deno.readDirSync(directory.at("all/vm")), ({ name }) => name);
    assert.deepEqual(files.sort(), ["%61ux.yaml", "db.yaml", "web.yaml"]);
  });

  await t.step("a path below /vms/ds is the server's", async () => {
    await cli.must("qemu-img create -f qcow2 /vms/ds/there.qcow2 1M");
    assert.match(await virtx.must("image add there /vms/ds/there.qcow2"), /added/);
  });

  await t.step("logout removes the token", async () => {
    await virtx.must("logout");
    assert.equal(await exists(`${config}/credentials/lab.token`), false);
  });
});
