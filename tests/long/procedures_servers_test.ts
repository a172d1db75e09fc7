// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { Desk } from "./support/desk.ts";
import { commandsOf, follow } from "./support/procedures.ts";

Deno.test("the manual's procedures work on two plain servers", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sites: 2, bare: true });
  const [one, two] = lab.lab.hosts.map((host) => new Desk(host));
  assert.ok(one && two);
  const run = async (command: string): Promise<string> => {
    const desk = command.includes("# on virt2") ? two : one;
    if (command.includes("# repeat until")) return await desk.shows(command, /vault/);
    // A guest misses the power button until it has booted.
    if (/vm (stop|switchover)/.test(command)) {
      for (const uuid of (await desk.must("virsh list --uuid")).split(/\s+/)) {
        await desk.shows(`virsh qemu-monitor-command ${uuid} --hmp 'i /h 0x602'`, /= 0x0100/);
      }
    }
    return await desk.host.exec(["bash", "-ec", command], { timeoutMs: 120_000 });
  };
  // The lab has installed the executable.
  for (const desk of [one, two]) await follow(commandsOf("Replicate", 0).slice(1), (line) => desk.must(line));
  const uuids = new Map<string, string>();
  for (const name of ["web1", "app1", "db1"]) {
    await installButtonGuest(one.host, `/vms/ds/${name}.qcow2`);
    const flags = `--memory 64MiB --disk path=/vms/ds/${name}.qcow2,man=managed`;
    uuids.set(name, await one.must(`virtx vm create -q --name ${name} ${flags}`));
  }

  await t.step("a database starts before its application, and stops after it", async () => {
    assert.match(await follow(commandsOf("Start", 0), run), /app1: \w+.*\ndb1: \w+.*\s*$/);
    const timeOf = async (name: string, event: string): Promise<number> => {
      const line = await one.must(`grep ': ${event}' /var/log/libvirt/qemu/${uuids.get(name)}.log`);
      return Date.parse(line.slice(0, line.indexOf(": ")));
    };
    assert.ok(await timeOf("app1", "starting up") - await timeOf("db1", "starting up") >= 30_000);
    assert.ok(await timeOf("app1", "shutting down") < await timeOf("db1", "shutting down"));
  });

  await t.step("nothing is written to a locked pool", async () => {
    // This kernel may lack dm-crypt, so a loop device takes the place of the unlocked disk.
    await one.must("truncate -s 16G /var/tmp/vault");
    const withoutLuks = (block: number): string[] =>
      commandsOf("Encrypt a pool", block).filter((line) => !line.startsWith("cryptsetup"))
        .map((line) => line.replace("/dev/mapper/", "/var/tmp/"));
    await follow(withoutLuks(0), run);
    await one.must("systemctl stop virtxd; umount /vms/ds/vault; systemctl start virtxd");
    await one.shows("virtx vm list", /hr1/);
    assert.match(await one.must("! virtx vm start hr1 2>&1"), /Cannot start.*\/vms\/ds\/vault/);
    const create = "virtx vm create --name hr2 --memory 64MiB --disk /vms/ds/vault/hr2.qcow2,size=1MiB";
    assert.match(await one.must(`! ${create} 2>&1`), /mounted/);
    assert.equal(await one.must("ls -A /vms/ds/vault"), "");
    await follow(withoutLuks(1), run);
    await one.must("virtx vm kill hr1 --yes");
  });

  await t.step("they replicate, and switch over and back", async () => {
    await one.must("virtx vm start web1");
    await follow([1, 2].flatMap((block) => commandsOf("Replicate", block)), run);
    assert.equal(await one.must(`virsh domstate ${uuids.get("web1")}`), "running");
  });

  await t.step("a renamed single host goes on replicating", async () => {
    await one.must("hostname kvm1; virtxd install; systemctl restart virtxd");
    await one.shows("virtx host list -o name", /^kvm1\n$/);
    assert.match(await one.must("openssl x509 -in /var/lib/virtxd/pki/host.pem -noout -text"), /DNS:kvm1/);
    await one.must("virtx replica sync web1");
  });

  await t.step("the survivor promotes its replica", async () => {
    await one.host.crash();
    await follow(commandsOf("Replicate", 3), run);
    assert.equal(await two.must(`virsh domstate ${uuids.get("web1")}`), "running");
  });
});
