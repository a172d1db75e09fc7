// SPDX-License-Identifier: GPL-2.0-or-later
/** The npm package with its runtime from the registry, together with OpenTofu and OpenSSH. */
import assert from "node:assert/strict";
import { isOwnConnection } from "../../lib/posix/socket_owner.ts";
import { must, run } from "../../scripts/command.ts";
import { buildNpm } from "../../scripts/distribution/npm.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { grantAccess } from "../lab/support/remote_client.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { REQUIRED_PROVIDERS, TOFU_ENV, Workspace } from "../support/opentofu.ts";
import { TempDir } from "../support/temp_dir.ts";
import {
  installSshServer,
  shareSshKey,
  startNativeGuest,
} from "../long/features/tunnels/support/native_guest.ts";
import { tofuProgram } from "../../scripts/test/opentofu.ts";

Deno.test("a pipeline uses the npm package with three variables", async (t) => {
  await installSshServer();
  await using home = await TempDir.create();
  const prefix = home.at("my tools");
  const tarball = await buildNpm(home.at("work"), home.path);
  await must(["npm", "install", "--global", "--ignore-scripts", `--prefix=${prefix}`, tarball], {
    cwd: home.path,
    timeoutMs: 600_000,
  });
  await Deno.symlink(await tofuProgram(), `${prefix}/bin/tofu`);

  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const access = await grantAccess(cli);
  const env = { ...TOFU_ENV, ...access.env, HOME: home.path, PATH: `${prefix}/bin:${Deno.env.get("PATH")}` };
  const shell = new Workspace((line) => run(["bash", "-c", line], { cwd: home.path, env, clearEnv: true }));

  await t.step("OpenTofu creates and destroys a VM", async () => {
    await shell.init(`${REQUIRED_PROVIDERS}
      resource "virtx_vm" "web" {
        name = "web"
        memory { size = "64MiB" }
        disk { size = "2MiB" }
      }`);
    assert.deepEqual(await shell.apply(), ["create virtx_vm.web"]);
    assert.equal(await cli.must("virtx vm list -o name"), "web\n");
    await shell.write(access.env.VIRTX_CA_CERT, "ca.pem");
    await shell.write('provider "virtx" { ca_certificate = file("ca.pem") }', "provider.tf");
    await shell.must("VIRTX_CA_CERT= tofu destroy -auto-approve");
    assert.equal(await cli.must("virtx vm list -o name"), "");
  });

  await t.step("ssh runs the client for its tunnel", async () => {
    await shareSshKey(cli);
    await startNativeGuest(cli, "db", "bridge=br0", cli.host.address.replace(/\d+$/, "90"));
    await Deno.writeTextFile(home.at("key"), await cli.must("cat key"), { mode: 0o600 });
    const ssh = '#!/bin/sh\nexec /usr/bin/ssh -F none -oUserKnownHostsFile=known "$@"\n';
    await Deno.writeTextFile(`${prefix}/bin/ssh`, ssh, { mode: 0o755 });
    const { code, stdout, stderr } = await shell.sh(
      "head -c 9000000 /dev/zero | virtx vm exec db --identity key -- sh -c 'wc -c; exit 7'",
    );
    assert.deepEqual([code, stdout], [7, "9000000\n"], stderr);
  });

  await t.step("a pipe at a low descriptor, as zsh makes it, can be read", async () => {
    const vm = "{ name: piped, memory: 64MiB, disks: [{ size: 1MiB }] }";
    assert.match(
      await shell.must(`virtx vm create --dry-run --file /dev/fd/11 11< <(printf -- '---\\n${vm}')`),
      /piped/,
    );
  });

  await t.step("the settings of a JavaScript project do not disturb it", async () => {
    await shell.must("echo '{' | tee deno.json package.json");
    assert.match(await shell.must("DENO_V8_FLAGS=--help virtx licences"), /smol-toml/);
  });

  await t.step("it sets up no host", async () => {
    assert.match(await shell.fails("virtx cluster secure --yes"), /cannot set up hosts/);
  });
});

Deno.test("lsof, which macOS uses, tells the user's own connection from another's", async () => {
  await ensureOnly(silentProgress, ["lsof"]);
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const to = listener.addr.port;
  for (const [uid, isOwn] of [[0, true], [65_534, false]] as const) {
    const args = ["-c", `read </dev/tcp/127.0.0.1/${to}`];
    await using _viewer = new Deno.Command("bash", { args, uid, cwd: "/" }).spawn();
    using connection = await listener.accept();
    for (const os of ["darwin", "linux"]) {
      assert.equal(await isOwnConnection({ from: connection.remoteAddr.port, to }, os), isOwn, os);
    }
  }
});
