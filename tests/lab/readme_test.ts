// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until, within } from "../../scripts/lab/until.ts";
import { ROOT } from "../../scripts/paths.ts";
import { shellBlocks } from "../support/manual.ts";
import { TestLab } from "./support/test_lab.ts";
import { checkScene } from "../support/cli_documents.ts";

/** How long it may take from new hosts, whose packages are installed, to the first live migration. */
const SETUP_MS = 5 * 60_000;

/** The packages are the machine's. */
const APT_GET = `#!/bin/sh
[ "$1" = install ] && shift
for package; do
  case $package in
    libvirt-daemon-system) program=libvirtd ;;
    qemu-system-x86) program=qemu-system-x86_64 ;;
    qemu-utils) program=qemu-img ;;
    *) program=$package ;;
  esac
  command -v "$program" >/dev/null || exit
done
`;

/** The shell examples of a section of a page, in their order. */
async function examples(page: string, heading: string): Promise<string[]> {
  const text = await Deno.readTextFile(`${ROOT}/${page}`);
  const section = new RegExp(`^##? ${heading}$([^]*?)^## `, "m").exec(text)?.[1] ?? "";
  return shellBlocks(section);
}

async function sh(host: LabHost, script: string): Promise<string> {
  return await host.exec(["bash", "-e", "-c", script], { timeoutMs: 240_000 });
}

/** Waits until a host lists three active ones. */
async function isComplete(host: LabHost): Promise<void> {
  await until(
    "all hosts to be listed as active",
    async () => {
      const { code, stdout } = await host.run(["virtx", "host", "list"]);
      return code === 0 && stdout.match(/ active /g)?.length === 3 || undefined;
    },
    240_000,
    2_000,
  );
}

/** Runs the README's commands with a VM. */
async function useCluster(host: LabHost, example: string): Promise<void> {
  // The emulated processor is the one thing that a lab's host has to ask for.
  const outputs = await sh(host, example.replace(/^(virtx vm create .*)$/m, "$1 --cpu-model maximum"));
  assert.match(outputs, /^db1: created, /m);
  assert.match(outputs, /^db1: started$/m);
  assert.match(outputs, /^db1: migrated from virt[123] to virt[123]$/m);
}

Deno.test("the README leads from three new hosts to a live migration in a secure cluster", async () => {
  const [build = "", install = ""] = await examples("lib/docs/install.md", "Install the executable");
  const [setup = "", anywhere = "", ...more] = await examples("README.md", "Create a cluster");
  const [init = "", join = "", invite = ""] = setup.replaceAll(/ +#.*/g, "").split("\n");
  assert.match(build, /task build\nscp /);
  assert.equal(join, "virtxd join vxj_… 10.0.0.1");
  assert.deepEqual(more, []);

  await using lab = await TestLab.up({ hosts: 3, bare: true });
  const [first, ...others] = [lab.host(1), lab.host(2), lab.host(3)];
  assert.ok(first);
  const setUp = async () => {
    for (const host of [first, ...others]) {
      await host.exec(["tee", "/usr/local/bin/apt-get"], { stdin: APT_GET });
      await host.exec(["chmod", "755", "/usr/local/bin/apt-get"]);
      await sh(host, install);
    }
    // The lab has a configuration file already, for the emulated processor.
    let invitation = joinCommand(await sh(first, init.replace("virtxd init", "$& --force")));
    for (const host of others) {
      await sh(host, `${invitation.join(" ")} --force`);
      invitation = joinCommand(await sh(first, invite));
    }
    await isComplete(first);
    await useCluster(first, anywhere);
  };
  await within(SETUP_MS, "the first live migration", setUp());
});

Deno.test("hosts that are to work with the prototype are set up as the manual says", async (t) => {
  const [each = ""] = await examples("lib/docs/reference/opensuse-virtx.md", "openSUSE/virtx");
  const example = `address=10.0.0.1 others='"10.0.0.2", "10.0.0.3"'`;
  assert.ok(each.includes(example), "the page says what to edit");
  const [anywhere = ""] = (await examples("README.md", "Create a cluster")).slice(-1);

  await using lab = await TestLab.up({ hosts: 3, bare: true });
  const hosts = [lab.host(1), lab.host(2), lab.host(3)];
  for (const host of hosts) {
    const others = hosts.filter((other) => other.name !== host.name).map(({ address }) => `"${address}"`);
    await sh(host, each.replace(example, `address=${host.address} others='${others.join(", ")}'`));
  }
  const [first, ...others] = hosts;
  assert.ok(first);
  await isComplete(first);
  await useCluster(first, anywhere);

  // Without the prototype the cluster can be secured, while its guest runs.
  const secure = (...flags: string[]) =>
    first.run(["virtx", "cluster", "secure", "--yes", ...flags], { timeoutMs: 300_000 });
  const { code, stderr } = await first.run(["virtxd", "init"], { timeoutMs: 60_000 });
  assert.equal(code, 69);
  assert.match(stderr, /--insecure.*\n.*virtx cluster secure/);
  assert.match(stderr, /port 16509.*\n.*systemctl disable --now libvirtd-tcp.socket/);

  await t.step("if a host is not ready, nothing changes", async () => {
    const [, last] = others;
    await last?.exec(["tee", "/etc/serf/own.json"], { stdin: '{ "snapshot_path": "/tmp/serf" }' });
    const refused = await secure();
    assert.match(refused.stderr, /nothing was changed:\n {2}virt3: .*own.json sets "snapshot_path"/);
    await last?.exec(["rm", "/etc/serf/own.json"]);
    await isComplete(first);
  });

  await t.step("if a host cannot join, all become what they were", async () => {
    const [, last] = others;
    await last?.exec(["mv", "/usr/local/bin/systemd-run", "/usr/local/bin/systemd-run.away"]);
    const failed = await secure();
    assert.match(failed.stderr, /virt3 cannot join/);
    assert.match(failed.stdout, /All changes to this host were rolled back/);
    await last?.exec(["mv", "/usr/local/bin/systemd-run.away", "/usr/local/bin/systemd-run"]);
    for (const host of hosts) await isComplete(host);
    assert.match(await first.exec(["curl", "-s", `http://${first.address}:8080/readyz`]), /ready/);
  });

  await t.step("all change together, and the guest goes on", async () => {
    const { code, stdout, stderr } = await secure("-o", "json");
    assert.equal(code, 0, stdout + stderr);
    checkScene("cluster secure", stdout);
    for (const host of hosts) await isComplete(host);
    const open = await Promise.all(hosts.map((host) => host.exec(["ss", "-ltnH", "sport", "=", ":16509"])));
    assert.deepEqual(open, ["", "", ""]);
    const moved = await first.exec(["virtx", "vm", "migrate", "db1"], { timeoutMs: 120_000 });
    assert.match(moved, /^db1: migrated from /m);
  });
});
