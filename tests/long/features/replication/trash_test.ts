// SPDX-License-Identifier: GPL-2.0-or-later
/** An administrator of the source destroys all that it can of its replicas. */
import assert from "node:assert/strict";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";

Deno.test("a remote's trash outlasts whatever the source does to its replica", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const vm = await sites.replicatedVm("web");
  const [a, b] = [sites.desk(1), sites.desk(2)];
  const files = `ls /vms/ds/.virtxd/replicas/${vm.uuid} 2>/dev/null | wc -l`;
  const replicateAgain = async (): Promise<void> => {
    await vm.must("vm replicate --to b --every 1d");
    await sites.until(1, "web", ({ synced }) => synced > 0);
  };

  await step("without a trash, a deletion frees the space and is a problem", async () => {
    await vm.must("replica delete --yes");
    assert.equal(await sites.replica(2, "web"), undefined);
    assert.match(await b.must(files), /^0/);
    await b.shows("virtx problem list -o json", /replica_discarded[^]*has deleted the replicas of web/);
    await replicateAgain();
  });

  await step("the setting is listed at both sites", async () => {
    await sites.refuses(2, "virtx remote update a --trash 3", /whole days such as 30d/);
    await b.must("virtx remote update a --trash 3d");
    const days = "virtx remote list -o 'template={trashdays} {peertrashdays}'";
    assert.deepEqual([(await a.must(days)).trim(), (await b.must(days)).trim()], ["0 3", "3 0"]);
  });

  await step("a discarded replica goes when its time is over", async () => {
    await vm.must("replica delete --yes");
    assert.ok((await sites.replica(2, "web"))?.discarded);
    await b.must("virtx remote update a --trash 0");
    await b.shows("virtx replica list -o name | wc -l", /^0/);
    assert.match(await b.must(files), /^0/);
    await b.must("virtx remote update a --trash 3d");
    await replicateAgain();
  });

  const good = vm.content;

  await step("overwriting with --keep 0 leaves a held point, while the layers above it merge", async () => {
    await vm.must("vm replicate --keep 0");
    for (let cycle = 0; cycle < 3; cycle++) {
      await vm.write(40);
      await sites.sync(vm);
    }
    assert.deepEqual((await sites.replica(2, "web"))?.points.map(({ held }) => held), [true, undefined]);
    await b.shows(`ls /vms/ds/.virtxd/replicas/${vm.uuid}/*.qcow2 | wc -l`, /^4/);
    await sites.requirePoint(2, vm, good, 0);
    await sites.requirePoint(2, vm, vm.content);
  });

  await step("a switchover is refused before the guest stops", async () => {
    await sites.refuses(1, "virtx vm switchover web --force --yes", /keeps earlier points in a trash/);
    assert.deepEqual(await sites.running(vm), [1]);
  });

  await step("a discarded replica is not promoted beside its VM, and is taken up again", async () => {
    await vm.must("replica delete --yes");
    assert.match(await b.must("virtx replica list"), /web +from a +discarded/);
    await sites.refuses(2, "virtx replica promote web --confirm-down --yes", /no longer replicates it/);
    await replicateAgain();
    await sites.until(2, "web", ({ discarded }) => discarded === undefined);
    await sites.requirePoint(2, vm, good, 0);
  });

  await step("dropping a disk and deleting everything leaves the replica, and a problem", async () => {
    await vm.must("vm kill --yes");
    await vm.must("vm update --remove-disk /vms/ds/web/b.qcow2 --yes");
    await sites.sync(vm);
    await vm.must("replica delete --yes");
    await vm.must("vm delete --storage --now --yes");
    await sites.hosts.startDaemon(2);
    await b.shows("virtx problem list -o json", /has deleted its replica, which is kept until/);
    const { discarded = 0, keptuntil } = await sites.replica(2, "web") ?? assert.fail();
    assert.equal(keptuntil, discarded + 3 * 86_400_000);
    checkScene("replica get", await b.must("virtx replica get web -o json"));
  });

  await step("the held point becomes a VM with the data from before, also without the remote", async () => {
    const [held] = await sites.points(2, vm);
    await b.must("virtx remote delete a --force");
    await b.must(`virtx replica promote web --point ${held?.id} --confirm-down --yes`);
    vm.at = 2;
    vm.content = good;
    assert.deepEqual(await sites.running(vm), [2]);
    await vm.check("after the promotion");
    await b.shows("virtx problem list -o json | grep -c replica_discarded", /^0/);
  });
});
