// SPDX-License-Identifier: GPL-2.0-or-later
/** Disks with snapshots grow, move, leave and are restored, also if virtxd is killed half-way. */
import assert from "node:assert/strict";
import { BLOCK_BYTES, type Content, KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { sampleOf } from "../support/walk_length.ts";
import { Ceph } from "../../scripts/lab/ceph.ts";
import { CephDesk } from "../lab/support/ceph_desk.ts";

/** A running VM whose snapshots are known. */
class Scene {
  readonly moments = new Map<string, Content>();

  constructor(readonly vm: KnownVm, readonly directory: string) {}

  static async start(cluster: LabCluster, name: string, second: string = "b.raw"): Promise<Scene> {
    const vm = await KnownVm.start(cluster, seededRandom(1), `/vms/ds/${name}`, { second });
    await vm.write(20);
    return new Scene(vm, `/vms/ds/${name}`);
  }

  async take(name: string, flags: string = ""): Promise<void> {
    await this.vm.must(`snapshot create ${name} ${flags}`);
    this.moments.set(name, this.vm.content);
    await this.vm.write();
  }

  async revert(name: string, flags: string = ""): Promise<string> {
    const said = await this.vm.must(`snapshot revert ${name} ${flags} --yes`);
    this.vm.content = this.moments.get(name) ?? [];
    await this.vm.check(`snapshot ${name}`);
    return said;
  }

  async whileOff(...lines: readonly string[]): Promise<void> {
    for (const line of ["vm stop --force", ...lines, "vm start"]) await this.vm.must(line);
  }

  /** Without its snapshots, the VM has the same data, and only its disks and these files are left. */
  async end(...kept: readonly string[]): Promise<void> {
    const { vm } = this;
    for (const name of await vm.snapshots()) await vm.must(`snapshot delete ${name} --yes`);
    await vm.check("without snapshots");
    const files = await vm.desk.must(`find ${this.directory} -type f`);
    assert.deepEqual(files.trim().split("\n").sort(), [...await vm.paths(), ...kept].sort());
    await vm.must("vm kill --yes");
  }
}

Deno.test("snapshots survive the changes of a running guest's disks", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);

  await t.step("growth and moves, with memory and branches", async () => {
    const scene = await Scene.start(cluster, "moves");
    const { vm, directory } = scene;
    await scene.take("a", "--memory");
    await scene.take("branch");
    await scene.revert("a");
    for (const disk of [0, 1]) await vm.grow(disk);
    await vm.write(20);
    await scene.take("b");
    await vm.must(`vm move-disk a.qcow2 ${directory}/other/a.qcow2`);
    await vm.must(`vm move-disk b.raw ${directory}/b.qcow2 --keep`);
    await vm.requireFiles([`${directory}/b.raw`], vm.content.slice(1), "the kept file");
    await vm.write();
    await vm.check("after the moves");
    await scene.take("c");
    assert.match(await scene.revert("a"), /resumed from its memory/);
    for (const name of ["branch", "b", "c"]) await scene.revert(name);
    await scene.end(`${directory}/b.raw`);
  });

  await t.step("backups stay incremental when snapshots are deleted", async () => {
    const scene = await Scene.start(cluster, "bitmaps", "b.qcow2");
    const { vm } = scene;
    const backUp = async (what: string): Promise<void> => {
      await vm.write();
      await vm.must("vm backup");
      const { name = "", disks = [] } = (await vm.backups()).at(-1) ?? {};
      const files = [0, 1].map((n) => `/vms/ds/.virtxd/backups/${vm.uuid}/${name}/disk${n}.qcow2`);
      await vm.requireFiles(files, vm.content, what);
      assert.deepEqual(disks.map(({ why }) => why), ["", ""], what);
      await vm.write();
    };
    await vm.must("vm backup");
    for (const how of ["running", "stopped"]) {
      const remove = (name: string): Promise<unknown> =>
        how === "running"
          ? vm.must(`snapshot delete ${name} --yes`)
          : scene.whileOff(`snapshot delete ${name} --yes`);
      for (const name of ["a", "b"]) await scene.take(name);
      await backUp("over snapshots");
      await scene.take("c");
      for (const name of ["b", "a"]) await remove(name);
      await backUp(`after two merges below the top, ${how}`);
      await remove("c");
      await backUp(`after a merge of the top, ${how}`);
    }
    await scene.whileOff("snapshot create d", "snapshot create e");
    await backUp("over snapshots of the stopped VM");
    await scene.whileOff("snapshot create f", "snapshot delete f --yes");
    await backUp("after such a snapshot has come and gone");
    await scene.end();
  });
});

/** Steps that move the disk of one guest, which has a snapshot and a backup. */
async function moveWithSnapshot(t: Deno.TestContext, cluster: LabCluster): Promise<void> {
  const scene = await Scene.start(cluster, "exact");
  const { vm, directory } = scene;
  await vm.must("vm backup");
  await vm.write(20);
  await scene.take("a");

  await t.step("the next backup is a full one if the disk is back at its path", async () => {
    await vm.must(`vm move-disk a.qcow2 ${directory}/c.qcow2`);
    await vm.desk.must("virtx trash empty --all --yes");
    await vm.must(`vm move-disk c.qcow2 ${directory}/a.qcow2`);
    await vm.must("vm backup");
    // Not because of its inode, which the file system may use again.
    assert.equal((await vm.backups()).at(-1)?.disks[0]?.why, "its changes were not recorded");
  });

  await t.step("a move keeps the data around a write that is smaller than a cluster", async () => {
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "update.mirroring" } });
    await vm.desk.must(`${vm.line(`vm move-disk a.qcow2 ${directory}/d.qcow2`)} > /dev/null 2>&1 &`);
    await cluster.daemon(1).says("halted at a fault point");
    await vm.desk.shows(`virsh dumpxml ${vm.uuid}`, /ready='yes'/);
    // QEMU 7.2 can abort if the copy only gets its backing file at the switch.
    assert.match(
      await vm.desk.must(`virsh qemu-monitor-command ${vm.uuid} query-named-block-nodes`),
      new RegExp(`"file":"${directory}/d.qcow2"`),
    );
    const [, alias] =
      /<disk [^]*?<alias name='([^']+)'/.exec(await vm.desk.must(`virsh dumpxml ${vm.uuid}`)) ?? [];
    const writes = (vm.content[0] ?? []).map((byte, block) =>
      `qemu-monitor-command ${vm.uuid} --hmp 'qemu-io -d /machine/peripheral/${alias}/virtio-backend ` +
      `"write -P ${byte} ${block * BLOCK_BYTES + 512} 512"'`
    );
    await vm.desk.host.exec(["virsh", "-q", [...writes, `blockjob ${vm.uuid} vda --pivot`].join(";")]);
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await scene.whileOff();
    assert.equal((await vm.paths())[0], `${directory}/d.qcow2`);
    await scene.end();
  });
}

Deno.test("a live move of a disk, or the undo of a restore, loses no data", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  await moveWithSnapshot(t, cluster);

  await t.step("a move whose copy lags pauses the guest for a moment, and then ends", async () => {
    const directory = "/vms/ds/lagging";
    // Only the first and the last block get data. With discard, the hole between them takes no time,
    // so during the last block the copy seems to be less than a pause from its end.
    let draws = 0;
    const vm = await KnownVm.start(cluster, () => draws++ % 3 === 0 ? 0 : 0.99, directory, {
      second: "b.raw,discard=yes",
    });
    await vm.write(2);
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "update.mirroring" } });
    await vm.desk.must(`(${vm.line(`vm move-disk b.raw ${directory}/c.raw`)}; echo exit $?) > said 2>&1 &`);
    await cluster.daemon(1).says("halted at a fault point");
    // The same mirror again, but with 16 s for a block.
    await vm.desk.must(`virsh blockjob ${vm.uuid} vdb --abort &&
    virsh blockcopy ${vm.uuid} vdb ${directory}/c.raw --format raw --reuse-external --transient-job \
      --granularity 4096 --buf-size 4096 --bandwidth 4096 --bytes`);
    await vm.desk.must(`stdbuf -oL virsh event ${vm.uuid} lifecycle --loop --timeout 300 > events 2>&1 &`);
    cluster.daemon(1).process.kill("SIGCONT");
    await vm.desk.shows("cat events", /Suspended.*Resumed/s);
    assert.doesNotMatch(await vm.desk.must("cat said"), /exit/);
    await vm.write();
    await vm.desk.must(`virsh blockjob ${vm.uuid} vdb --bandwidth 0`);
    await vm.desk.shows("cat said", /exit 0/);
    assert.match(await vm.desk.must(`virsh domstate ${vm.uuid}`), /running/);
    await new Scene(vm, directory).end();
  });

  await t.step("the undo of a restore waits for a backup", async () => {
    const { vm } = await Scene.start(cluster, "patient");
    await vm.must("vm backup");
    await vm.write();
    for (const line of ["vm stop --force", "backup restore --yes"]) await vm.must(line);
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "backup.copied" } });
    await vm.must("vm backup --no-wait");
    await cluster.daemon(1).says("halted at a fault point");
    await vm.desk.must(`${vm.line("trash restore --yes")} > said 2>&1 &`);
    await vm.desk.shows("cat said", /it is being backed up; waiting/);
    cluster.daemon(1).process.kill("SIGCONT");
    await vm.desk.shows("cat said", /undone/);
    await vm.check("after the undo");
  });
});

/** A command, whether the VM runs, and the fault points before and after which it holds. */
type Kill = readonly [command: string, runs: boolean, undone: string, finished: string];

/** disk_moves_test.ts and unit tests cut these off on disks without snapshots. */
const REPLACEMENTS: readonly Kill[] = [
  ["vm move-disk b.raw DIR/new/b.qcow2", true, "update.mirroring", "update.switched"],
  ["vm move-disk b.raw DIR/new/b.qcow2", false, "update.provisioned", "update.defined"],
  ["backup restore --yes", false, "update.replaced", "update.committed"],
];

const KILLS: readonly Kill[] = [
  ...sampleOf(REPLACEMENTS, 1),
  ["vm update --remove-disk DIR/b.raw", false, "update.registered", "snapshot.merge.done"],
  ["snapshot revert a --definition --yes", false, "update.defined", "update.committed snapshot.release.done"],
];

Deno.test("a kill in such a change loses no snapshot and leaves no file", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab, HALTABLE);
  let count = 0;
  for (const [command, runs, undone, finished] of KILLS) {
    for (const point of [undone, ...finished.split(" ")]) {
      await t.step(`${command}, at ${point}`, async () => {
        const scene = await Scene.start(cluster, `killed${++count}`);
        const { vm, directory } = scene;
        const holds = point !== undone;
        const isRevert = command.includes("revert");
        const isRestore = command.includes("restore");
        const detached = holds && command.includes("remove") ? [`${directory}/b.raw`] : [];
        const backedUp = vm.content;
        if (isRevert || isRestore) await vm.must("vm backup");
        await vm.write();
        await scene.take("a");
        if (!runs) await vm.must("vm kill --yes");
        if (isRevert) await vm.must("backup restore --yes");
        const before = await vm.paths();
        await haltAt(vm.desk.host, point);
        await vm.desk.must(`${vm.line(command.replace("DIR", directory))} > /dev/null 2>&1 &`);
        await cluster.daemon(1).says("halted at a fault point");
        if (point === "update.mirroring") await vm.write();
        await cluster.killDaemon(1);
        await haltAt(vm.desk.host, "");
        await cluster.startDaemon(1, HALTABLE);
        if (!runs) await vm.must("vm start");
        await vm.desk.shows(`virsh domstate ${vm.uuid}`, /running/);
        assert.deepEqual(await vm.snapshots(), ["a"]);
        assert.equal((await vm.paths()).join() !== before.join(), holds);
        if (isRevert || isRestore && holds) {
          vm.content = isRevert && holds ? scene.moments.get("a") ?? [] : backedUp;
        }
        await vm.requireFiles([...await vm.tops(), ...detached], vm.content, "after the restart");
        await scene.revert("a", "--definition");
        await scene.end(...detached);
      });
    }
  }
});

Deno.test("snapshots on Ceph survive a restore, and a move needs the flag that drops them", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CephDesk.set(cluster, await Ceph.ofLab(lab.lab.record));
  const virtx = (...lines: string[]): Promise<string> =>
    desk.cli.must(lines.map((line) => `virtx ${line}`).join(" && "));
  const vm = await desk.create("web", "--start");
  await virtx("vm backup web");
  await desk.write(1, vm, 1);
  await virtx("snapshot create web one");
  await desk.write(1, vm, 2);
  await virtx(
    "vm stop web --force",
    "backup restore web --yes",
    "snapshot revert web one --yes",
    "vm start web",
  );
  await desk.has("web.disk0", 1);
  for (
    const [disk, to, byte] of [
      ["web.disk0", "/vms/ds/web/a.qcow2", 3],
      ["a.qcow2", "rbd://vms/back", 4],
    ] as const
  ) {
    await virtx("snapshot create web two");
    await desk.write(1, vm, byte);
    await desk.refuses(`virtx vm move-disk web ${disk} ${to} --dry-run`, /two; --drop-snapshots/);
    assert.match(
      await virtx(`vm move-disk web ${disk} ${to} --drop-snapshots`),
      /in the trash.* are deleted: .*two/,
    );
    assert.doesNotMatch(await desk.cli.must(`virsh dumpxml --inactive ${vm}`), /virtxd-snapshots/);
  }
  await desk.has("back", 4);
});
