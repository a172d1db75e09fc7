// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../../../support/bmc.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB --name";

Deno.test("what replication refuses", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const [a, b] = [sites.desk(1), sites.desk(2)];
  const vm = await sites.replicatedVm("web");

  await step("nothing in a dry run that would pass, and it changes nothing", async () => {
    const passes = async (n: number, path: string) => {
      const response = await sites.hosts.daemon(n).fetch(`${path}?dry_run=true`, { method: "POST" });
      assert.equal(response.status, 204, `${path}: ${await response.text()}`);
    };
    const points = await sites.points(2, vm);
    await passes(1, `/vms/${vm.uuid}/switchover`);
    await passes(1, `/replicas/${vm.uuid}/sync`);
    assert.deepEqual(await sites.running(vm), [1]);
    await vm.must("vm kill --yes");
    await passes(2, `/replicas/${vm.uuid}/promote`);
    assert.equal((await sites.replica(1, "web"))?.role, "source");
    assert.deepEqual(await sites.points(2, vm), points);
    await vm.must("vm start");
  });

  await step("a raw disk and libvirt's autostart, by name", async () => {
    await a.must(`${CREATE} raw --disk /vms/ds/raw.raw,size=1MiB`);
    await sites.refuses(1, "virtx vm replicate raw --to b", /"\/vms\/ds\/raw.raw" is a raw file.*move-disk/);
    await a.must("qemu-img create -f qcow2 -o compat=0.10 /vms/ds/old.qcow2 8M");
    await a.must("virtx vm create old --memory 64MiB --disk path=/vms/ds/old.qcow2");
    await sites.refuses(1, "virtx vm replicate old --to b", /old.qcow2 is a qcow2 file of version 2.*amend/);
    await a.must("virtx vm move-disk raw /vms/ds/raw.raw /vms/ds/raw.qcow2 && virtx vm replicate raw --to b");
    await a.must("virtx replica delete raw --yes");
    await a.must(`virsh autostart $(${CREATE} auto --disk size=1MiB -q)`);
    await sites.refuses(1, "virtx vm replicate auto --to b", /libvirt would start it/);
  });

  await step("a read-only disk that a switchover would delete; one that it would not is named", async () => {
    await a.must("for n in own lent; do qemu-img create -f qcow2 /vms/ds/$n.qcow2 1M; done");
    await a.must(`${CREATE} own --disk size=1MiB --disk path=/vms/ds/own.qcow2,man=managed,readonly=yes`);
    await sites.refuses(1, "virtx vm replicate own --to b", /own.qcow2" is read-only/);
    await a.must(`${CREATE} lent --disk size=1MiB --disk path=/vms/ds/lent.qcow2,readonly=yes`);
    assert.match(await a.must("virtx vm replicate lent --to b"), /lent.qcow2 is left out/);
    await a.must("virtx replica delete lent --yes");
  });

  await step("an invitation that was used, and the cluster's own", async () => {
    const command = (await b.must("virtx remote invite a")).trim().replace(" virt2 ", " b ");
    await sites.refuses(2, command, /its own remote/);
    await a.must(command); // it replaces the key
    await sites.refuses(1, command, /unknown, used or expired/);
    await sites.sync(vm);
  });

  await step("data beyond the quota; with more room, the transfer resumes", async () => {
    await a.must("head -c 40M /dev/urandom > big.raw && qemu-img convert -O qcow2 big.raw /vms/ds/big.qcow2");
    await a.must(`${CREATE} big --disk path=/vms/ds/big.qcow2,man=managed`);
    await b.must("virtx remote update a --quota 32MiB");
    await a.must("virtx vm replicate big --to b --every 1d");
    await sites.refuses(1, "virtx replica sync big", /quota of 32 MiB is used up/);
    await sites.refuses(2, "virtx replica promote big --yes", /first copy is not complete/);
    await b.must("virtx remote update a --quota 0");
    const [{ sent }] = JSON.parse(await a.must("virtx replica sync big -o json"));
    assert.ok(sent < 24 * 2 ** 20, `${sent} bytes`);
    await a.must("virtx replica delete big --yes");
  });

  await step("a switchover that could not start the VM, before it stops the guest", async () => {
    await b.must(`${CREATE} web --disk size=1MiB`);
    await sites.refuses(1, "virtx vm switchover web --force --yes", /web/);
    assert.deepEqual(await sites.running(vm), [1]);
    await b.must("virtx vm delete web --storage --now --yes");
  });

  await step("a start while the remote does not answer, until that is confirmed", async () => {
    await vm.must("vm kill --yes");
    await sites.refuses(1, "virtx remote confirm-down b --yes", /answers/);
    await using _down = await sites.withoutDaemon(2);
    await sites.refuses(1, "virtx vm start web", /may have been promoted.*remote confirm-down b/);
    checkScene("remote confirm-down", await a.must("virtx remote confirm-down b --yes -o json"));
    await vm.must("vm start");
  });

  await step("a start during the next outage, which nobody has confirmed", async () => {
    await a.shows("virtx remote list", /online/);
    await vm.must("vm kill --yes");
    {
      await using _down = await sites.withoutDaemon(2);
      await sites.refuses(1, "virtx vm start web", /may have been promoted/);
    }
    await vm.must("vm start");
  });

  await step("a promotion whose fence device does not exist; one that does is used", async () => {
    const machine = emptyMachine(sites.hosts.uuid(1));
    await using bmc = await RedfishBmc.start([machine], { hostname: a.host.address.replace(/\d+$/, "1") });
    await sites.sync(vm);
    await using _down = await sites.withoutDaemon(1);
    await sites.refuses(
      2,
      "virtx replica promote web --fence --yes",
      /virt1 of remote "a" has no fence device/,
    );
    const device = `${bmc.address} --user ${BMC_USER} --fingerprint ${bmc.fingerprint}`;
    checkScene("remote fence", await b.must(`virtx remote fence a ${device} -o json <<< ${BMC_PASSWORD}`));
    await b.must("virtx replica promote web --fence --yes");
    assert.equal(await machine.isOn(), false);
  });

  // That device has switched nothing off, so this is what a false confirmation leaves.
  await step("an outdated sender, whose guest is paused", async () => {
    await a.shows(`virsh domstate ${vm.uuid}`, /paused/);
    await a.shows("virtx problem list", /still has a guest/);
    await sites.refuses(1, "virtx replica sync web", /has promoted its replica/);
    await sites.refuses(1, "virtx replica delete web --yes", /has promoted its replica/);
    await sites.refuses(1, "virtx vm resume web", /Cannot resume.*outdated/);
    await a.must(`virsh resume ${vm.uuid}`);
    await a.shows(`virsh domstate ${vm.uuid}`, /paused/);
    assert.deepEqual(await sites.running(vm), [2]);
  });

  await step("an outdated VM that virsh starts", async () => {
    await a.must(`virsh destroy ${vm.uuid}`);
    await a.shows("virtx vm get web --state -o 'template={state}'", /off|stopped/);
    await a.must(`virsh start ${vm.uuid}`);
    await a.shows(`virsh domstate ${vm.uuid}`, /paused/);
    await a.shows("virtx problem list", /still has a guest/);
  });

  await step("the failback of a VM that is protected from deletion", async () => {
    await sites.refuses(
      1,
      "virtx replica failback web --yes",
      /^virtx: Cannot fail back VM "web": it still has a guest/m,
    );
    await a.must("virtx vm kill web --yes && virtx vm update web --deletion-protection yes");
    await sites.refuses(1, "virtx replica failback web --yes", /protect/);
    assert.equal((await sites.replica(1, "web"))?.role, "superseded");
  });

  await step("a revoked key", async () => {
    await sites.refuses(2, "virtx remote delete a", /it replicates web/);
    await b.must("virtx remote delete a --force");
    assert.match(await a.must("virtx remote list"), /key is unknown, or was revoked/);
  });
});
