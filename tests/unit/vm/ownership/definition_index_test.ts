// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { HostState, NetModel, NetType, Runstate } from "../../../../lib/model/enums.ts";
import { bridgeOf } from "../../../../lib/model/network.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { delay } from "../../../../lib/std/delay.ts";
import type { Wanted } from "../../../../lib/vm/ownership/definition_index.ts";
import { indexOf } from "../../../support/absent_hosts.ts";
import { run } from "../../../support/run.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { testDomainXml } from "../../../support/test_driver.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { SealedHosts } from "../../registry/support/sealed_hosts.ts";

const HERE = numberedUuid(1), THERE = numberedUuid(2), VM = numberedUuid(3);
const DISK = "/vms/ds/web.qcow2", WANTED = "/vms/ds/wanted.raw", MAC = "52:54:00:ab:cd:ef";
const XML = testDomainXml({ uuid: VM, name: "web" }), TAKING = XML.replace(DISK, WANTED);

Deno.test("an index never hides a VM that has what is wanted", async (t) => {
  await using shared = await SharedStorage.create();
  await using hosts = await SealedHosts.create();
  await using here = await hosts.start(HERE);
  await using there = await hosts.start(THERE);
  const { tree } = shared, storage = shared.storage(), disk = shared.at(DISK);
  const ours = new Registry({ tree, hostUuid: HERE, seal: here.seal });
  const theirs = new Registry({ tree, hostUuid: THERE, seal: there.seal });
  let gossip: object | undefined;
  const inventory = { vm: () => gossip } as Pick<Inventory, "vm">;
  const index = indexOf(theirs, storage, THERE, {
    inventory,
    monitor: { uuid: THERE, guestDisks: () => [DISK] },
  });
  const wanted: Wanted = { disks: [WANTED], ids: [MAC], bases: true, live: true };
  const found = async () =>
    (await Array.fromAsync(indexOf(ours, storage, HERE, { inventory }).search(wanted))).length;
  const publish = async () => {
    await index.publish();
    await delay(15); // more than a tick of the file system's clock
    await index.publish();
  };
  const reset = async () => {
    for (const vm of await theirs.list()) await theirs.remove(vm);
    await theirs.live.remove(VM);
    await theirs.write(VM, XML);
    await tree.files.unlink(disk);
    await run("qemu-img", "create", "-q", "-f", "qcow2", disk, "1M");
    await publish();
    assert.equal(await found(), 0);
  };
  await Deno.writeTextFile(shared.at(WANTED), "");
  const rebase = () => run("qemu-img", "rebase", "-u", "-b", WANTED, "-F", "raw", disk);
  const changes: Record<string, () => Promise<unknown>> = {
    "a new definition": () => theirs.write(VM, TAKING),
    "a new VM": () => theirs.write(numberedUuid(4), TAKING),
    "an edit in place": () => Deno.writeTextFile(theirs.fileOf(VM), TAKING),
    "a damaged definition": () => theirs.write(VM, `<domain ${WANTED}`),
    "a MAC address": () =>
      theirs.write(
        VM,
        XML.replace("</devices>", `<interface><mac address='${MAC.toUpperCase()}'/></interface></devices>`),
      ),
    "a hotplugged disk": () => theirs.live.write(VM, TAKING),
    "a hard link": () => run("ln", "-f", shared.at(WANTED), disk),
    "a symbolic link": () => run("ln", "-sf", shared.at(WANTED), disk),
    "a rebase": rebase,
  };
  await t.step("the host's own disks are only skipped while their files are unchanged", async () => {
    const isSkipped = async (path: string = DISK) => (await index.unrelatedHere(wanted))(VM, { path });
    for (const name of ["a hard link", "a symbolic link", "a rebase"]) {
      await reset();
      assert.deepEqual([await isSkipped(), await isSkipped("/vms/ds/by-virsh.qcow2")], [true, false]);
      await changes[name]?.();
      assert.equal(await isSkipped(), false, name);
      await publish();
      assert.equal(await isSkipped(), false, `${name}, indexed`);
    }
  });
  for (const [name, change] of Object.entries(changes)) {
    await t.step(name, async () => {
      await reset();
      await change();
      assert.equal(await found(), 1, "by the old index, as after a kill or a downgrade");
      await publish();
      assert.equal(await found(), 1, "by the new one");
    });
  }
  for (const [name, change] of Object.entries(changes)) {
    await t.step(`${name}, on an active host`, async () => {
      // The registry is only a copy of what an active host's libvirt has.
      const lastrunstate = name === "an edit in place" ? Runstate.none : Runstate.poweroff;
      gossip = { host: THERE, cstate: HostState.active, lastrunstate };
      await reset();
      await change();
      assert.equal(await found(), 1);
    });
  }
  await t.step("the users of secrets, networks and firewall groups", async () => {
    const users = async (id: string) =>
      (await Array.fromAsync(indexOf(ours, storage, HERE).search({ ids: [id] }))).length;
    await reset();
    const context = {
      arch: "x86_64",
      domainType: "kvm",
      libvirtVersion: 9_000_000,
      capabilities: undefined,
    } as const;
    await theirs.write(VM, buildDomainXml(VM, { ...SMALL_VMDEF, cloud_init_secret: "pw" }, context));
    assert.equal(await users("secret pw"), 1);
    await publish();
    assert.deepEqual(await Promise.all(["secret pw", "secret other", "iscsi"].map(users)), [1, 0, 0]);
    const net = { name: bridgeOf("lan"), nettype: NetType.bridge, model: NetModel.virtio, mac: "" };
    const nets = [{ ...net, firewall: ["web"] }];
    await theirs.write(VM, buildDomainXml(VM, { ...SMALL_VMDEF, nets }, context));
    await publish();
    const ids = ["network lan", "firewall web", "network web", "firewall lan"];
    assert.deepEqual(await Promise.all(ids.map(users)), [1, 1, 0, 0]);
    const tagged = indexOf(ours, storage, HERE).search({ isVm: (vm) => vm === VM });
    assert.equal((await Array.fromAsync(tagged)).length, 1);
    await theirs.writeIndex(JSON.stringify({ ...JSON.parse(await theirs.readIndex() ?? ""), version: 1 }));
    assert.equal(await users("network web"), 1, "version 1 has no networks, so its host is scanned");
  });
  await t.step("an index with a value of the wrong type is ignored", async () => {
    await reset();
    const text = await theirs.readIndex() ?? "";
    for (
      const field of [
        "version",
        "defined",
        "vms",
        "entries",
        VM,
        "stamp",
        "ids",
        "files",
        "path",
        "kind",
        "others",
        "run",
      ]
    ) {
      for (const wrong of [null, true, [null]]) {
        await theirs.writeIndex(
          JSON.stringify(JSON.parse(text), (key, value) => key === field ? wrong : value),
        );
        assert.equal(await found(), 1, `${field}: ${JSON.stringify(wrong)}`);
      }
    }
  });
  await t.step("an index that its host has not signed is ignored, and repaired", async () => {
    await reset();
    for (const seal of [undefined, here.seal]) {
      await new Registry({ tree, hostUuid: THERE, seal }).writeIndex(await theirs.readIndex() ?? "");
      assert.equal(await found(), 1);
      await index.publish();
      assert.equal(await found(), 0);
    }
  });
  await t.step("a guest's writes only outdate its entry when its run ends", async () => {
    const running = gossip = { host: THERE, cstate: HostState.active, lastrunstate: Runstate.running, ts: 1 };
    await reset();
    await run("qemu-io", "-c", "write 0 4k", disk);
    assert.equal(await found(), 0);
    for (const end of [{ ts: 2 }, { cstate: HostState.failed }, { lastrunstate: Runstate.poweroff }]) {
      gossip = { ...running, ...end };
      assert.equal(await found(), 1);
    }
  });
});
