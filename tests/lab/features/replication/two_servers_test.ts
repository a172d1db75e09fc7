// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { TwoSites } from "../../support/two_sites.ts";

Deno.test("two servers move a guest with its memory, start alone, and show each other", async (t) => {
  await using sites = await TwoSites.up();
  const step = dependentSteps(t);
  const a = sites.desk(1);
  const b = sites.desk(2);
  const vm = await sites.replicatedVm("web", "--tpm --genid auto --net bridge=br0");
  /** The BIOS keeps the last keys in a buffer, which a boot clears. */
  const keysInMemory = (): Promise<string> =>
    vm.desk.must(`virsh qemu-monitor-command ${vm.uuid} --hmp 'xp /16hx 0x41e'`);

  await step(
    "--suspend needs the remote's consent, and a running guest without pending changes",
    async () => {
      await sites.refuses(
        1,
        "virtx vm switchover web --suspend --check",
        /remote update a --accept-memory yes/,
      );
      await b.must("virtx remote update a --accept-memory yes");
      await vm.must("vm update --memory 96MiB");
      await sites.refuses(1, "virtx vm switchover web --suspend --yes", /pending changes.*98304 KiB/);
      await vm.must("vm update --memory 64MiB");
      await vm.must("vm pause");
      await sites.refuses(1, "virtx vm switchover web --suspend --check", /it is paused/);
      await vm.must("vm resume");
      await vm.must("vm switchover --suspend --check");
    },
  );

  await step("the guest arrives with its memory and all its writes", async () => {
    await vm.must("snapshot create before");
    await vm.write();
    await a.shows(
      `virsh send-key ${vm.uuid} KEY_Q; virsh qemu-monitor-command ${vm.uuid} --hmp 'xp /16hx 0x41e'`,
      /0x1071/,
    );
    await vm.must("vm switchover --suspend --yes");
    vm.at = 2;
    assert.deepEqual(await sites.running(vm), [2]);
    assert.match(await keysInMemory(), /0x1071/);
    await vm.check("at the remote");
    assert.equal(await a.must("ls /var/lib/libvirt/qemu/save"), "");
    assert.equal(await b.must("find /vms -name '*.save'"), "");
    await vm.write();
    await sites.sync(vm);
    await sites.requirePoint(1, vm, vm.content);
  });

  await step(
    "--start-alone lets the VM start while the remote is off, and a promotion names the risk",
    async () => {
      await vm.must("vm kill --yes");
      {
        await using _off = await sites.withoutDaemon(1);
        await sites.refuses(2, "virtx vm start web", /vm replicate web --start-alone/);
        assert.match(await vm.must("vm replicate --start-alone 2>&1"), /cannot warn of this/);
        await vm.must("vm start");
      }
      await sites.sync(vm);
      for (const desk of [a, b]) assert.match(await desk.must("virtx replica get web"), /Starts alone +yes/);
      await using _off = await sites.withoutDaemon(2);
      await sites.refuses(1, "virtx replica promote web --confirm-down < /dev/null", /could run twice/);
    },
  );

  await step("--share opens the list and a login, and nothing before or after", async () => {
    assert.deepEqual(JSON.parse(await a.must("virtx remote overview -o json")), []);
    await sites.refuses(1, "virtx remote login b", /not shared with this cluster/);
    await b.must("virtx remote update a --share viewer");
    checkScene("remote overview", await a.must("virtx remote overview -o json"));
    checkScene("remote login", await a.must("virtx remote login b -o json"));
    await a.must("virtx remote login b");
    const visitors = async (): Promise<string> =>
      await b.must("virtx token list -o 'template={name} {role}'");
    assert.match(await visitors(), /^root@a-\w{6} viewer\n$/);
    assert.match(await a.must("virtx audit -o json"), /RemoteLogin/);
    assert.match(await b.must("virtx audit -o json"), /RemoteAdmitVisitor/);

    {
      await using _off = await sites.withoutDaemon(2);
      await sites.refuses(1, "virtx remote overview", /Not listed: .*does not answer/);
      await a.must("virtx remote update b --share viewer && virtx remote update b --share none");
    }

    await b.must("virtx user policy --second-factor yes");
    assert.doesNotMatch(await a.must("virtx remote login b"), /login=/);
    await sites.refuses(1, "virtx remote overview", /requires a second factor/);
    await b.must("virtx remote update a --share none");
    assert.equal(await visitors(), "");
    await sites.refuses(1, "virtx remote login b", /not shared with this cluster/);
  });

  await step(
    "--no-replica moves the running guest back, and ends the replication on both sides",
    async () => {
      await a.must("virtx remote update b --accept-memory yes");
      await vm.write();
      assert.match(await vm.must("vm switchover --suspend --no-replica --yes 2>&1"), /in the trash/);
      vm.at = 1;
      assert.deepEqual(await sites.running(vm), [1]);
      assert.match(await a.must(`cat /var/log/libvirt/qemu/${vm.uuid}.log | grep -c -- -incoming`), /^1/);
      await vm.check("back again");
      for (const desk of [a, b]) await desk.shows("virtx replica list -o json", /^\[\]/);
      assert.equal(await b.must("find /vms -path '*replicas/*' -type f"), "");
      assert.equal(await b.must("virtx remote vms -o name"), "web\n");
    },
  );
});
