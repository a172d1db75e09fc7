// SPDX-License-Identifier: GPL-2.0-or-later
/** Disks that go back in time, and replicas that rot. */
import assert from "node:assert/strict";
import { BLOCK_BYTES } from "../../../lab/support/known_vm.ts";
import { imagesOf, TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const FIRST = "/vms/ds/web/a.qcow2";
const SECOND = "/vms/ds/web/b.qcow2";

Deno.test("no copy is silently wrong", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const vm = await sites.replicatedVm("web");
  const home = `/vms/ds/.virtxd/replicas/${vm.uuid}`;
  const follows = async (): Promise<void> => {
    await sites.sync(vm);
    await sites.requirePoint(2, vm, vm.content);
  };
  const cutAt = (
    n: number,
    point: string,
    command = "sync",
    whileDown?: () => Promise<void>,
  ): Promise<void> => sites.killAt(n, point, () => a.sh(`virtx replica ${command} web`), whileDown);
  const whileOff = async (script: string): Promise<void> =>
    void await a.must(`virtx vm kill web --yes && ${script} && virtx vm start web`);
  const comparisons = (): number => sites.hosts.daemon(1).process.output.split("has to be compared").length;
  const latest = async () => {
    await sites.sync(vm);
    await sites.sync(vm); // this one has waited for the merge
    const point = (await sites.points(2, vm)).at(-1);
    assert.ok(point);
    return point;
  };
  const rot = async (): Promise<void> =>
    void await b.must(
      `qemu-io -c 'write -P 1 1M 512' -c 'write -P 2 1025k 512' ${imagesOf(vm, await latest())[0]}`,
    );
  const verify = async (): Promise<unknown> => {
    const [{ differing, parts }] = JSON.parse(await vm.must("replica verify -o json"));
    await sites.requirePoint(2, vm, vm.content);
    return [differing, ...parts];
  };

  await step("a transfer that was only cut resumes by its bitmap", async () => {
    const before = comparisons();
    await vm.write(6);
    await cutAt(2, "replica.flushed");
    await vm.write();
    await follows();
    assert.equal(comparisons(), before);
  });

  await step("a revert discards the writes of a cut transfer", async () => {
    const saved = vm.content;
    await vm.must("snapshot create before");
    await vm.write(6);
    await cutAt(2, "replica.flushed", "sync", async () => {
      await vm.must("vm kill --yes");
      await vm.must("snapshot revert before --yes --no-start");
      await vm.must("snapshot delete before --yes");
      await vm.snapshots();
    });
    vm.content = saved;
    await follows();
  });

  await step("an older copy of a stopped disk is put back", async () => {
    await a.must(`cp ${FIRST} saved && qemu-io -c 'write -P 9 0 1M' ${FIRST}`);
    await sites.sync(vm);
    await a.must(`cp saved ${FIRST}`);
    await follows();
    await vm.must("vm start");
  });

  await step("two files change places", async () => {
    await vm.must("vm backup");
    await whileOff(`mv ${FIRST} ${FIRST}.x && mv ${SECOND} ${FIRST} && mv ${FIRST}.x ${SECOND}`);
    vm.content = vm.content.toReversed();
    await follows();
    assert.match(await vm.must("vm backup"), /its file was replaced/);
  });

  await step("QEMU applies no internal snapshot behind a bitmap's back", async () => {
    await vm.must("vm kill --yes");
    await sites.refuses(
      1,
      `qemu-img snapshot -c old ${FIRST} && qemu-img snapshot -a old ${FIRST}`,
      /bitmaps/,
    );
  });

  await step(
    "a stopped VM's file with internal snapshots gets no bitmap, and its revert is sent",
    async () => {
      await a.must(`qemu-io -c 'write -P 9 0 1M' ${FIRST} && virtx backup untrack web`);
      // The second cycle finds that the replica has what the old bitmap recorded.
      for (let cycle = 0; cycle < 2; cycle++) await sites.sync(vm);
      await a.must(`qemu-img snapshot -a old ${FIRST}`);
      await follows();
      await a.must(`qemu-img snapshot -a old ${FIRST} && qemu-img snapshot -d old ${FIRST}`);
      await follows();
      await vm.must("vm backup --incremental");
    },
  );

  await step("writes that are merged into a tracked file reach the replica and the backup", async () => {
    await a.must("virtx snapshot create web cold && virtx vm start web");
    await vm.write(6);
    await vm.must("snapshot delete cold --yes");
    await vm.snapshots();
    await vm.must("snapshot create live");
    await vm.write(6);
    await whileOff("virtx snapshot delete web live --yes");
    await vm.snapshots();
    await follows();
    await vm.must("vm backup");
    const directory = `/vms/ds/.virtxd/backups/${vm.uuid}/${(await vm.backups()).at(-1)?.name}`;
    await vm.requireFiles([0, 1].map((n) => `${directory}/disk${n}.qcow2`), vm.content, "the backup");
  });

  await step("unsent writes are no difference, also across a snapshot and in a stopped VM", async () => {
    await vm.write(6);
    await vm.must("snapshot create kept");
    await vm.write(6);
    assert.deepEqual(await verify(), [0]);
    await vm.write(6);
    await vm.must("vm kill --yes");
    assert.deepEqual(await verify(), [0]);
  });

  await step("a difference is repaired, and is a problem until the next verification", async () => {
    await rot();
    assert.deepEqual(await verify(), [BLOCK_BYTES, FIRST]);
    await a.shows("virtx problem list -o json", /differed in .*a.qcow2 \(64 KiB\), and was repaired/);
    const { points = [], verified } = await sites.replica(2, "web") ?? {};
    assert.ok(verified);
    assert.deepEqual(points.map(({ suspect }) => suspect), [true, true, undefined]);
    assert.deepEqual(await verify(), [0]);
    await a.shows("virtx problem list -o json | grep -c replica_differs", /^0/);
    await vm.must("vm start");
  });

  await step("a kill loses neither the repair nor the report", async () => {
    await rot();
    await cutAt(1, "replication.differs", "verify");
    await follows();
    assert.match(await vm.must("replica get"), /was repaired/);
    assert.deepEqual(await verify(), [0]);
  });

  await step("a damaged definition, header or table is sent again", async () => {
    const { state, disks } = await latest();
    await b.must(`echo >> ${home}/${state.xml}; truncate -s 0 ${home}/${disks[1]?.files[0]}`);
    assert.deepEqual(await verify(), [2 << 20, SECOND, "the definition"]);
    const file = `${home}/${(await latest()).disks[1]?.files[0]}`;
    const table = Number(await b.must(`od -An -tu8 --endian=big -j40 -N8 ${file}`));
    // An unaligned offset in the first entry of the L1 table.
    await b.must(
      `printf '\\002' | dd of=${file} bs=1 seek=${table + 6} conv=notrunc`,
    );
    await sites.refuses(1, "virtx replica verify web", /b.qcow2 cannot be read/);
    await follows();
    await verify();
  });

  await step("the schedule verifies without waiting for a cycle", async () => {
    await rot();
    const rotten = (await sites.points(2, vm)).at(-1)?.id;
    await vm.must("vm replicate --verify 1s");
    await sites.until(2, "web", ({ points }) => points.at(-1)?.id !== rotten);
    await vm.must("vm replicate --verify none");
    await follows();
    assert.match(await a.must("virtx export --kind replication | tee web.yaml"), /verify: none/);
    await a.must("sed -i /verify/d web.yaml && virtx apply web.yaml --yes && virtx apply web.yaml --dry-run");
    assert.match(await vm.must("replica get"), /Verify interval:? +30d/);
  });
});
