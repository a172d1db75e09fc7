// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BLOCK_BYTES } from "../../../lab/support/known_vm.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

Deno.test("replication goes on through merges, growth and new settings", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const [a, b] = [sites.desk(1), sites.desk(2)];
  const vm = await sites.replicatedVm("web", "--net bridge=br0");
  /** Writes, and expects that a cycle only sends that. */
  const follows = async (isIncremental = true) => {
    await vm.write(2);
    const sent = await sites.sync(vm);
    // Each disk gets a block of data and one of zeros, which is only sent if it lies beside the data.
    if (isIncremental) assert.ok(sent < 4.2 * BLOCK_BYTES, `${sent} bytes`);
    await sites.requirePoint(2, vm, vm.content);
  };

  await step("no disk is compared after a merge, and one that grows over a snapshot follows", async () => {
    const comparisons = (): number => a.cluster.daemon(1).process.output.split("has to be compared").length;
    await follows();
    const before = comparisons();
    for (const isStopped of [false, true]) {
      await vm.must("snapshot create two");
      await follows();
      await vm.write();
      if (isStopped) await vm.must("vm stop --force");
      await vm.must("snapshot delete two --yes");
      await sites.sync(vm);
      await sites.requirePoint(2, vm, vm.content);
      if (isStopped) await vm.must("vm start");
    }
    assert.equal(comparisons(), before);
    await vm.must("snapshot create three");
    await vm.grow(0);
    await follows(false);
    await vm.must("snapshot delete three --yes");
    await follows(false);
  });

  await step("apply changes the settings, and export shows them", async () => {
    const file =
      "kind: replication\nname: web\nremote: b\nevery: 12h\nkeep: 3\nnetworks: {br0: 'network:default'}\n";
    await a.host.exec(["tee", "/tmp/desk/web.yaml"], { stdin: file });
    await a.must("virtx apply web.yaml --yes");
    assert.match(await a.must("virtx export --kind replication"), /every: 12h[^]*br0: .?network:default/);
    assert.doesNotMatch(await a.must("virtx apply web.yaml --dry-run"), /every|networks/);
  });

  await step("an earlier point is promoted with its networks mapped, by the source's word", async () => {
    await follows();
    const earlier = vm.content;
    await follows();
    await vm.must("vm kill --yes");
    const point = (await sites.points(2, vm)).at(-2)?.id.slice(0, 8);
    assert.match(
      await b.must(`virtx replica promote web --point ${point} --yes`),
      /newer points are deleted/,
    );
    vm.at = 2;
    await vm.check("the earlier point", earlier);
    assert.match(await b.must(`virsh dumpxml --inactive ${vm.uuid}`), /<source network='default'/);
    assert.deepEqual((await sites.replica(2, "web"))?.networks, { default: "bridge:br0" });
    await sites.refuses(1, "virtx vm start web", /promoted|handed over/);
  });
});
