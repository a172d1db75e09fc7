// SPDX-License-Identifier: GPL-2.0-or-later
/** The npm package's client on a machine outside the cluster: what must work on every system. */
import assert from "node:assert/strict";
import { type CommandOptions, type CommandOutput, must, run } from "../../../scripts/command.ts";
import { exists } from "../../../scripts/files.ts";
import { freePort } from "../../support/free_port.ts";
import type { TempDir } from "../../support/temp_dir.ts";
import type { CliHost } from "./cli_host.ts";

export class RemoteClient {
  /** @param directory its working directory */
  constructor(
    readonly command: readonly string[],
    readonly directory: TempDir,
    readonly env: Readonly<Record<string, string>> = {},
  ) {}

  async run(line: string, options: CommandOptions = {}): Promise<CommandOutput> {
    const env = { ...this.env, ...options.env };
    return await run([...this.command, ...line.split(" ")], { ...options, env, cwd: this.directory.path });
  }

  async must(line: string, options: CommandOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(line, options);
    assert.equal(code, 0, `${line}\n${stdout}${stderr}`);
    return stdout;
  }
}

/** Creates an admin's token. Returns the variables of a pipeline, and the line that logs in instead. */
export async function grantAccess(cli: CliHost) {
  const { stdout, stderr } = await cli.sh("virtx token create laptop --role admin");
  const socket = "--unix-socket /run/virtxd/virtxd.sock";
  return {
    env: {
      VIRTX_API_SERVER: cli.host.address,
      VIRTX_TOKEN: stdout.trim(),
      VIRTX_CA_CERT: await cli.must(`curl -sf ${socket} http://localhost/cluster/authority`),
    },
    login: `login ${cli.host.address} --profile lab ${/--fingerprint \S+/.exec(stderr)?.[0]}`,
  };
}

const EDITOR = `const fs = require("node:fs");
fs.writeFileSync(process.argv[2], fs.readFileSync(process.argv[2], "utf8").replace(/64 ?MiB/, "96MiB"));`;

/**
 * Leaves the client logged in, and the VM `web` running.
 * @param o.config the client's configuration directory, as this machine sees it
 * @param o.absolute the client's own absolute path for a file in its working directory
 */
export async function tryEverydayWork(
  t: Deno.TestContext,
  virtx: RemoteClient,
  cli: CliHost,
  { config, absolute }: { readonly config: string; readonly absolute: (name: string) => string },
): Promise<void> {
  const { directory } = virtx;
  const { env, login } = await grantAccess(cli);
  const disk = Uint8Array.from({ length: 2 ** 21 }, (_, at) => at < 2 ** 20 ? 0 : at % 251);

  await t.step("a pipeline uploads an image without a login", async () => {
    await Deno.writeFile(directory.at("disk.raw"), disk);
    await must(["qemu-img", "convert", "-fraw", "-Oqcow2", "disk.raw", "disk.qcow2"], {
      cwd: directory.path,
    });
    await virtx.must(`image add base ${absolute("disk.qcow2")}`, { env });
    assert.equal(await exists(config), false);
  });

  await t.step("a user logs in, creates a VM and edits it", async () => {
    await virtx.must(login, { stdin: `${env.VIRTX_TOKEN}\r\n` });
    assert.equal(await Deno.readTextFile(`${config}/credentials/lab.token`), `${env.VIRTX_TOKEN}\n`);
    await virtx.must("vm create --name web --memory 64MiB --cpu-model maximum --disk image=base");
    await Deno.writeTextFile(directory.at("editor.cjs"), EDITOR);
    await virtx.must("vm edit web --yes", { env: { VISUAL: "node editor.cjs" } });
    await virtx.must("export site --kind vm");
    assert.match(await Deno.readTextFile(directory.at("site/vm/web.yaml")), /memory: 96 ?MiB/);
  });

  await t.step("a downloaded backup has the uploaded bytes", async () => {
    await virtx.must("vm backup web");
    await virtx.must(`backup download web ${absolute("copy")}`);
    assert.deepEqual(await Deno.readFile(directory.at("copy/disk0.raw")), disk);
  });

  await t.step("a screenshot replaces no file", async () => {
    await virtx.must("vm start web");
    await virtx.must("vm screenshot web screen.png");
    assert.match((await virtx.run("vm screenshot web screen.png")).stderr, /"screen.png": .*EEXIST/);
    assert.match(await Deno.readTextFile(directory.at("screen.png")), /^.PNG/);
  });

  await t.step("--all-profiles names the cluster that is down", async () => {
    const profile = `\n[profiles.down]\nservers = ["127.0.0.1:${freePort()}"]\n`;
    await Deno.writeTextFile(`${config}/config.toml`, profile, { append: true });
    const { code, stdout, stderr } = await virtx.run("vm list --all-profiles -o name --timeout 50s");
    assert.match(stderr, /profile down is not listed: .*nothing listens there/);
    assert.deepEqual([code, stdout], [1, "lab:web\n"]);
  });
}
