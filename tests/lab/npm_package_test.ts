// SPDX-License-Identifier: GPL-2.0-or-later
/** The npm package, installed outside the checkout. Its starter denies FFI. */
import assert from "node:assert/strict";
import { localIdentity } from "../../lib/features/opentofu/cli/protocol/certificate.ts";
import { must } from "../../scripts/command.ts";
import { buildNpm } from "../../scripts/distribution/npm.ts";
import { until } from "../../scripts/lab/until.ts";
import { TempDir } from "../support/temp_dir.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { RemoteClient, tryEverydayWork } from "./support/remote_client.ts";
import { TestLab } from "./support/test_lab.ts";

const WAIT_MS = 60_000;

Deno.test("the npm package works without FFI and GNU tools", async (t) => {
  await using home = await TempDir.create();
  const tarball = await buildNpm(home.at("work"), home.path);
  await must([
    "npm",
    "install",
    "--global",
    "--offline",
    `--prefix=${home.path}`,
    `--cache=${home.at("npm")}`,
    tarball,
  ], { cwd: home.path });
  for (const [name, program] of Object.entries({ node: "node", cat: "busybox" })) {
    await Deno.symlink((await must(["sh", "-c", `command -v ${program}`])).trim(), home.at(`bin/${name}`));
  }
  const env = { HOME: home.path, PATH: home.at("bin"), XDG_CONFIG_HOME: "", DENO_DIR: home.at("deno") };
  const virtx = new RemoteClient([home.at("bin/virtx")], home, env);

  // These tests have no registry, so npm has left the runtime out.
  const { code, stderr } = await virtx.run("version");
  assert.equal(code, 69);
  const [runtime] = /@deno\/\S+/.exec(stderr) ?? assert.fail(stderr);
  const runtimeDirectory = home.at(`lib/node_modules/virtx/node_modules/${runtime}`);
  await Deno.mkdir(runtimeDirectory, { recursive: true });
  await Deno.writeTextFile(`${runtimeDirectory}/package.json`, "{}");
  await Deno.symlink(Deno.execPath(), `${runtimeDirectory}/deno`);

  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const config = home.at(".config/virtx");
  await tryEverydayWork(t, virtx, await CliHost.set(cluster), { config, absolute: (name) => home.at(name) });

  /** Starts a line of bash, and waits for its first line of output. */
  const begin = async (line: string, more: Readonly<Record<string, string>> = {}) => {
    const options = { args: ["-c", line], cwd: home.path, env: { ...env, ...more } };
    const child = new Deno.Command("/bin/bash", { ...options, stdin: "null", stdout: "piped" }).spawn();
    let output = "";
    let isClosed = false;
    const reading = child.stdout.pipeThrough(new TextDecoderStream()).pipeTo(
      new WritableStream({ write: (text) => void (output += text), close: () => void (isClosed = true) }),
    );
    await until(`the output of ${line}`, () => output.includes("\n") || isClosed || undefined, WAIT_MS);
    const end = async (signal: Deno.Signal): Promise<number> => {
      child.kill(signal);
      await until(`all processes of ${line} to end`, () => isClosed || undefined, WAIT_MS);
      await reading;
      return (await child.status).code;
    };
    return { output, pid: child.pid, end };
  };

  await t.step("the VNC port serves its user until the starter gets a signal", async () => {
    const screen = await begin("exec virtx vm screen web -q");
    const [pid] = (await must(["pgrep", "--parent", String(screen.pid)])).split("\n");
    const runtimeArguments = await Deno.readTextFile(`/proc/${pid}/cmdline`);
    using viewer = await Deno.connect({ port: Number(new URL(screen.output).port) });
    const greeting = new Uint8Array(3);
    await viewer.read(greeting);
    assert.equal(await screen.end("SIGINT"), 0);
    assert.equal(new TextDecoder().decode(greeting), "RFB");
    assert.match(runtimeArguments, /--deny-ffi/);
  });

  await t.step("a command ends with its killed starter", async () => {
    assert.equal(await (await begin("exec virtx vm watch -o json")).end("SIGKILL"), 137);
  });

  await t.step("the installed provider starts, and ends with its killed caller", async () => {
    await virtx.must("provider install");
    const provider = await begin(".terraform.d/plugins/registry.opentofu.org/*/*/*/linux_*/*; exit", {
      PLUGIN_PROTOCOL_VERSIONS: "6",
      PLUGIN_CLIENT_CERT: (await localIdentity(Date.now())).certificate,
    });
    await provider.end("SIGKILL");
    assert.match(provider.output, /^1\|6\|tcp\|/);
  });
});
