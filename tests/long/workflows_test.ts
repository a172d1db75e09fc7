// SPDX-License-Identifier: GPL-2.0-or-later
/** Workflows with QEMU and leases. The guests have only their firmware, so they ignore every shutdown. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("workflows check first, and act on real guests", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const create = async (name: string, flags = "") => {
    const usual = "--host virt1 --memory 64MiB --disk size=8MiB --start -q";
    return (await two.must(`virtx vm create --name ${name} ${usual} --lease yes ${flags}`)).trim();
  };
  const guest = async (uuid: string, cli = one) => (await cli.must(`virsh domid ${uuid}`)).trim();

  await t.step("a restart is refused if the start would fail, and the guest runs on", async () => {
    const vm = await create("plain");
    const before = await guest(vm);
    await two.must("virtx vm update plain --net bridge=nowhere,mac=52:54:00:00:00:09 --apply next");
    assert.match((await two.sh("virtx vm restart plain --force")).stderr, /no bridge "nowhere"/);
    assert.equal(await guest(vm), before);
    const update = "virtx vm update plain --remove-net 52:54:00:00:00:09 --memory 96MiB --restart";
    assert.match(await two.must(`${update} --force-after 1s`), /stopped by force; it was restarted/);
    assert.match(await one.must(`virsh dominfo ${vm}`), /running[^]*Max memory: +98304/);
  });

  await t.step("a QEMU that hangs is restarted by force", async () => {
    const vm = await create("hung");
    const before = await guest(vm);
    await one.must(`kill -STOP $(cat /run/libvirt/qemu/$(virsh domname ${vm}).pid)`);
    await two.must("virtx vm restart hung --force --force");
    assert.ok(!["-", before].includes(await guest(vm)));
  });

  await t.step("a guest resumes with the hardware of its snapshot", async () => {
    const [kept, removed] = ["52:54:00:00:00:01", "52:54:00:00:00:02"];
    const nics = `--net bridge=br0,mac=${kept} --net bridge=br0,mac=${removed}`;
    const vm = await create("saved", `${nics} --user me`);
    await one.must("ip link add br1 type bridge");
    await two.must("virtx snapshot create saved warm --memory && virtx vm kill saved --yes");
    const changes = `--cpus 2 --memory 128MiB --remove-net ${removed} --net bridge=br1,mac=${kept}`;
    await two.must(`virtx vm update saved ${changes} --disk size=8MiB && virtx vm start saved`);
    const said = await two.must("virtx snapshot revert saved warm --yes");
    assert.match(said, /resumed from its memory.*pending until its next start.*clock was not set/);
    const interfaces = await one.must(`virsh domiflist ${vm}`);
    assert.match(interfaces, new RegExp(`br1 .* ${kept}[^]*br0 .* ${removed}`));
    assert.match(await one.must(`virsh dominfo ${vm}`), /CPU\(s\): +1\n[^]*Max memory: +65536/);
    assert.match(await two.must("virtx snapshot revert saved warm --yes --no-memory"), /and started/);
    assert.match(await one.must(`virsh dominfo ${vm}`), /Max memory: +131072/);
  });

  await t.step("a VM moves and starts in one operation, and is deleted while it runs", async () => {
    const vm = await create("mover");
    await two.must("virtx vm kill mover --yes");
    const said = await one.must("virtx vm start mover --host virt2");
    assert.equal(said, "mover: migrated from virt1 to virt2, and started\n");
    assert.notEqual(await guest(vm, two), "-");
    await one.must("virtx vm delete mover --force --storage --yes");
    assert.doesNotMatch(await two.must("virsh list --all --uuid"), new RegExp(vm));
  });

  await t.step("a batch reaches the VMs of another host", async () => {
    const vms = [await create("a"), await create("b")];
    const before = await Promise.all(vms.map((vm) => guest(vm)));
    const { items } = await cluster.daemon(2).json<{ items: { warning: string }[] }>("POST", "/batches", {
      route: "POST /vms/{uuid}/runstate/restart",
      items: vms.map((uuid) => ({ uuid, body: { force_after: 2 } })),
    });
    for (const [at, vm] of vms.entries()) {
      assert.match(items[at]?.warning ?? "", /stopped by force/);
      assert.ok(!["-", before[at]].includes(await guest(vm)));
    }
  });
});
