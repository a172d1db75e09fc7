// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { BLOCK_BYTES } from "../../support/known_vm.ts";
import { imagesOf, TwoSites } from "../../support/two_sites.ts";

Deno.test("a VM is replicated to another cluster, switched over, promoted and failed back", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const vm = await sites.replicatedVm("web");
  const [a, b] = [sites.desk(1), sites.desk(2)];

  await step("the first copy of a running guest is complete, and is no VM", async () => {
    await sites.requirePoint(2, vm, vm.content);
    assert.equal((await b.must("virsh list --all --name")).trim(), "");
    assert.match(await b.must("virtx replica list"), /web +from a +ok/);
  });

  await step("a cycle sends only the changes, and keeps the earlier point", async () => {
    const before = vm.content;
    await vm.write(2);
    const sent = await sites.sync(vm);
    assert.ok(sent > 0 && sent < 2.1 * BLOCK_BYTES, `${sent} bytes`);
    await sites.requirePoint(2, vm, vm.content);
    await sites.requirePoint(2, vm, before, -2);
    assert.ok(await sites.sync(vm) < 1_000);
    checkScene("replica get", await b.must("virtx replica get web -o json"));
  });

  await step("after a crash of QEMU, hashes find that nothing has to be sent", async () => {
    await vm.must("vm kill --yes");
    await vm.must("vm start"); // QEMU marks the stored bitmap as in use
    await sites.crash(vm);
    assert.ok(await sites.sync(vm) < BLOCK_BYTES);
    await sites.requirePoint(2, vm, vm.content);
  });

  await step("what another tool writes to stopped disks during a cycle is not lost", async () => {
    const write = async (disk: number, block: number) => {
      const file = `/vms/ds/web/${"ab"[disk]}.qcow2`;
      await a.must(`qemu-io -c 'write -P 77 ${block * BLOCK_BYTES} ${BLOCK_BYTES}' ${file}`);
      vm.content = vm.content.map((blocks, at) => at === disk ? blocks.with(block, 77) : blocks);
    };
    await vm.must("vm kill --yes");
    await sites.sync(vm);
    await write(0, 1);
    // By then the cycle has found one disk changed, and the other unchanged.
    const { acting } = await sites.haltAt(1, "replication.marked", () => sites.sync(vm));
    await write(0, 3);
    await write(1, 3);
    sites.hosts.daemon(1).process.kill("SIGCONT");
    await acting;
    await sites.requirePoint(2, vm, vm.content);
    await vm.must("vm start");
    await sites.sync(vm);
  });

  await step("a verification tells damage from unsent writes, and repairs it", async () => {
    const [image] = imagesOf(vm, (await sites.points(2, vm)).at(-1) ?? assert.fail());
    const before = vm.content[0] ?? [];
    await vm.write(2);
    const block = before.findIndex((byte, at) => byte !== 0 && byte === vm.content[0]?.[at]);
    await b.must(`qemu-io -c 'write -P 0 ${block * BLOCK_BYTES} 512' ${image}`);
    const said = await vm.must("replica verify -o json");
    checkScene("replica verify", said);
    assert.equal(JSON.parse(said)[0].differing, BLOCK_BYTES);
    await sites.requirePoint(2, vm, vm.content);
  });

  await step("a replica is not promoted while its source runs, even with a confirmation", async () => {
    await sites.refuses(2, "virtx replica promote web --confirm-down --yes", /is still running/);
  });

  await step("a switchover loses nothing, and reverses the direction without a full copy", async () => {
    await vm.write();
    await vm.must("vm update --deletion-protection yes");
    checkScene("vm switchover", await vm.must("vm switchover --force --yes -o json"));
    vm.at = 2;
    assert.deepEqual(await sites.running(vm), [2]);
    await vm.check("after the switchover");
    assert.match(await b.must(`virsh dumpxml --inactive ${vm.uuid}`), /deletion-protection/);
    await vm.must("vm update --deletion-protection no");
    assert.equal((await a.must("virtx vm list -o name; virtx trash list -o name")).trim(), "");
    await sites.until(2, "web", ({ synced }) => synced > 0);
    await vm.write(2);
    assert.ok(await sites.sync(vm) < 2.1 * BLOCK_BYTES);
    await sites.requirePoint(1, vm, vm.content);
  });

  const replicated = vm.content;
  await step("after a power cut, a promotion needs a confirmation", async () => {
    await vm.write();
    await sites.hosts.killDaemon(2); // a refused connection is quicker than a timeout
    await sites.refuses(
      1,
      "virtx replica promote web --yes",
      /its data is .* old[^]*does not answer.*--confirm-down/,
    );
    await using _cut = await sites.powerCut(2);
    checkScene("replica promote", await a.must("virtx replica promote web --confirm-down --yes -o json"));
    vm.at = 1;
    await vm.check("after the promotion", replicated);
  });

  await step("the source that returns does not start the VM", async () => {
    await sites.refuses(2, "virtx vm start web", /replica was promoted/);
    assert.deepEqual(await sites.running(vm), [1]);
    await b.shows("virtx problem list", /replica_promoted|has promoted the replica/);
  });

  await step("a failback keeps what has diverged in the trash", async () => {
    const diverged = vm.content;
    vm.content = replicated;
    checkScene("replica failback", await b.must("virtx replica failback web --yes -o json"));
    await sites.sync(vm);
    await sites.requirePoint(2, vm, replicated);
    await b.must("virtx trash restore web --name diverged");
    vm.at = 2;
    await (await vm.copy("diverged", diverged)).check("from the trash");
    vm.at = 1;
  });

  const declare = (...selectors: string[]) => {
    const documents = selectors.map((fields) => `{kind: replication-selector, remote: b, ${fields}}`);
    const stdin = ["{kind: stack, name: site}", ...documents].join("\n---\n");
    return a.host.exec(["tee", "/tmp/desk/site.yaml"], { stdin });
  };
  const selections = async () => JSON.parse(await a.must("virtx remote list -o json"))[0].selections;
  const exported = async (): Promise<Record<string, unknown>[]> =>
    JSON.parse(await a.must("virtx export --kind replication-selector -o json"));
  const requireNoChanges = async (file: string) =>
    assert.equal((await a.sh(`virtx apply ${file} --dry-run`)).code, 0, file);

  await step("selectors are applied, exported and pruned", async () => {
    await declare("name: gold, selector: tier=gold, exclude: [web], every: 90, bandwidth: 1GiB");
    assert.equal((await a.sh("virtx apply site.yaml --dry-run")).code, 2);
    await a.must("virtx apply site.yaml --yes");
    await requireNoChanges("site.yaml");
    const [{ name, exclude, settings }] = await selections();
    assert.deepEqual([name, exclude, settings.every, settings.bandwidth], ["gold", [vm.uuid], 90, 1_024]);

    await a.must("virtx vm replicate -l name=web --to b");
    assert.deepEqual(
      (await exported()).map(({ name, selector, exclude }) => [name, selector, exclude]),
      [["gold", "custom.tier=gold", ["web"]], ["b-web", "name=web", []]],
    );
    await a.must("virtx export --kind replication-selector > exported.yaml");
    await requireNoChanges("exported.yaml");

    await declare("name: twin, selector: name=web", "name: every, selector: all");
    await sites.refuses(1, "virtx apply site.yaml --yes", /"b-web" already has[^]*every: selector must have/);
    await declare("name: iron, selector: tier=iron");
    await a.must("virtx apply site.yaml --prune --yes");
    await declare("name: iron, selector: tier=steel");
    await a.must("virtx apply site.yaml --yes");
    assert.deepEqual((await exported()).map(({ selector }) => selector), ["name=web", "custom.tier=steel"]);
  });

  await step("ending the replication leaves nothing at the remote", async () => {
    checkScene("replica delete", await vm.must("replica delete --yes -o json"));
    assert.deepEqual((await exported()).map(({ exclude }) => exclude), [["web"], []]);
    assert.equal(await b.must("find /vms/ds/.virtxd/replicas -mindepth 1; virtx replica list -o name"), "");
    await a.must("virtx remote delete b");
    assert.match(await b.must("virtx remote list"), /unreachable.*revoked/s);
  });
});
