// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SETTINGS } from "../../lib/daemon/settings.ts";
import { TestLab } from "./support/test_lab.ts";

const PKI = "/var/lib/virtxd/pki";

Deno.test("secured hosts ask each other by mutual TLS, and nobody else gets an answer there", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, secure: true });
  const [here, there] = [lab.host(1), lab.host(2)];

  await t.step("one host carries out what another one is asked for", async () => {
    const create = ["--name", "web1", "--host", there.name, "--memory", "64MiB", "--disk", "size=16MiB"];
    await here.exec(["virtx", "vm", "create", ...create]);
    await here.exec(["virtx", "vm", "start", "web1"]);
    assert.match(await here.exec(["virtx", "vm", "get", "web1"]), /^State +running\nHost +virt2$/m);
    const guest = (await there.exec(["virsh", "list", "--name", "--state-running"])).trim();
    assert.match(guest, /\w/);
    assert.match(await there.exec(["virsh", "dumpxml", guest]), /<listen type='none'\/>/);
    await here.exec(["virtx", "vm", "screenshot", "web1", "/tmp/web1.png"]);
    const ports = await there.exec(["ss", "--no-header", "--listening", "--numeric", "--tcp"]);
    assert.doesNotMatch(ports, /:59\d\d\s/, "the screen has no port");
    await here.exec(["virtx", "vm", "kill", "web1", "--yes"]);
  });

  for (const [host, other] of [[here, there], [there, here]] as const) {
    await t.step(
      `nothing listens on ${host.name} but what has to, and that asks for credentials`,
      async () => {
        const { address } = host;
        const lines = (await host.exec(["ss", "--no-header", "--listening", "--numeric", "--tcp", "--udp"]))
          .trim();
        const listeners = lines.split("\n").map((line) => {
          const [protocol = "", , , , local = ""] = line.split(/\s+/);
          return `${protocol} ${local}`;
        });
        assert.deepEqual(
          [...new Set(listeners)].sort(),
          [
            `tcp ${address}:7946`, // Serf, encrypted
            `tcp ${address}:8080`, // people and programs: TLS and a token
            `tcp ${address}:8443`, // hosts: TLS with certificates on both sides
            "tcp 0.0.0.0:16514", // libvirt, likewise
            "tcp 127.0.0.1:7373", // Serf's RPC, with a key
            "tcp [::]:16514",
            `udp ${address}:7946`,
          ].sort(),
        );
        const plain = await other.run(["curl", "--silent", `http://${address}:8080/vms`]);
        assert.deepEqual([plain.code === 0, plain.stdout], [false, ""]);
        const rpc = await host.run(["serf", "members"]);
        assert.notEqual(rpc.code, 0);
        const libvirt = await other.run(["virsh", "--connect", `qemu+tcp://${address}/system`, "list"]);
        assert.notEqual(libvirt.code, 0);
      },
    );
  }

  await t.step("backup commands on a deleted VM leave a VM with a longer name alone", async () => {
    const virtx = (line: string) => here.exec(["virtx", ...line.split(" ")]);
    const json = async (line: string) => JSON.parse(await virtx(`${line} -o json`));
    const diskOf = async (vm: string) => (await virtx(`vm disks ${vm} -o name`)).trim();
    const io = (disk: string, command: string) => here.exec(["qemu-io", "-c", `${command} 0 4k`, disk]);
    const backedUp = async (vm: string, pattern: number) => {
      await virtx(`vm create --name ${vm} --host virt1 --memory 64MiB --disk size=1MiB`);
      await io(await diskOf(vm), `write -P ${pattern}`);
      return (await json(`vm backup ${vm}`))[0].backup;
    };
    await backedUp("app1", 1);
    const backup = await backedUp("app10", 10);
    await io(await diskOf("app10"), "write -P 11");
    await virtx("vm delete app1 --storage --yes");

    await virtx("backup restore app1 --name rescued --host virt1");
    await virtx("backup restore app1 --yes --host virt1");
    for (const vm of ["rescued", "app1"]) await io(await diskOf(vm), "read -P 1");
    await virtx("vm delete app1 --storage --now --yes");
    await virtx("backup delete app1 --all --yes");
    await virtx("trash empty --all --yes");
    for (const line of ["backup delete app1 --all --yes", "backup restore app1 --yes"]) {
      await assert.rejects(virtx(line), /a prefix is not enough/);
    }
    assert.equal(await virtx("backup list -o template={vmname}/{name}"), `app10/${backup}\n`);
    await io(await diskOf("app10"), "read -P 11");
    const none = await here.run(["virtx", "backup", "delete", "rescued", "--all", "--yes"]);
    assert.deepEqual([none.code, none.stdout, none.stderr], [0, "", "rescued has no backups.\n"]);
  });

  await t.step("a certificate of the cluster is needed", async () => {
    const url = `https://${there.address}:${SETTINGS.hostPort.default}/cluster/vector`;
    const ask = async (...flags: string[]) =>
      await here.run(["curl", "--silent", "--insecure", ...flags, url]);
    const stranger = await ask();
    assert.deepEqual([stranger.code === 0, stranger.stdout], [false, ""]);
    const member = await ask("--cert", `${PKI}/host.pem`);
    assert.match(member.stdout, new RegExp(`^{"uuid":"${there.record.uuid}"`));
  });
});
