// SPDX-License-Identifier: GPL-2.0-or-later
/** Migration that takes disks along from a pool that each host has for itself. */
import assert from "node:assert/strict";
import { ageRecords } from "../lab/support/age_records.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { BLOCK_BYTES, type Content, KnownVm } from "../lab/support/known_vm.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { secureLab } from "../lab/support/secured_hosts.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { LoopDevice } from "../support/loop_device.ts";
import { run } from "../support/run.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { sampleOf } from "../support/walk_length.ts";

const POOL = "/vms/ds/local";
/** All files of VMs in the pool, also hidden ones. */
const FILES = `find ${POOL} -name .virtxd -prune -o -type f -printf '%f\\n' | sort`;
const BOTH = /^a.qcow2\nb.raw\n$/, NONE = /^$/;

/** A file system for each of two hosts. Dispose them after the lab. */
class Drives implements AsyncDisposable {
  readonly #held = new AsyncDisposableStack();
  readonly #devices = new Map<number, LoopDevice>();

  async mount(lab: TestLab, n: number): Promise<void> {
    const device = this.#devices.get(n) ?? this.#held.use(await LoopDevice.create(400));
    if (!this.#devices.has(n)) await run("mkfs.ext4", "-q", device.path);
    this.#devices.set(n, device);
    await lab.host(n).exec(["sh", "-c", `mkdir -p ${POOL} && mount ${device.path} ${POOL}`]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
  }
}

/** Kills the source's daemon when the target has made its files, which must then go away. */
async function killWhenPrepared(cluster: LabCluster, vm: KnownVm): Promise<void> {
  const source = vm.at;
  await haltAt(vm.desk.host, "migrate.prepared");
  await vm.desk.shows(`${vm.line("vm migrate --copy-disks")} --dry-run && echo fits`, /^fits$/m);
  await vm.must("vm migrate --copy-disks --no-wait");
  await cluster.daemon(source).says("halted at a fault point");
  await cluster.killDaemon(source);
  await haltAt(vm.desk.host, "");
  await cluster.startDaemon(source, HALTABLE);
  await vm.desk.shows("ls /vms/xml/*/.migrations/*.json", NONE);
  assert.equal(await cluster.host(3 - source).exec(["sh", "-c", FILES]), "");
  await vm.check("where it was");
}

async function abortAndMigrate(one: CliHost, two: CliHost): Promise<void> {
  const path = `${POOL}/web1/data.qcow2`;
  await one.must(
    `virtx vm create --name web1 --host virt1 --cpu-model maximum --memory 64MiB --disk ${path},size=10GiB`,
  );
  await one.must(`qemu-io -c 'write -P 7 100M 24M' ${path} && virtx vm start web1`);
  assert.match((await one.sh("virtx vm migrate web1")).stderr, /virtx vm migrate --copy-disks/);

  await one.must("virtx vm migrate web1 --copy-disks --bandwidth 1MiB --no-wait");
  await one.shows("virtx vm get web1 --migration", /Rate/);
  await one.must("virtx vm migrate web1 --abort");
  await two.shows(FILES, NONE);

  await one.must("virtx vm migrate web1 --copy-disks");
  await two.must(`virtx vm kill web1 --yes && qemu-io -r -c 'read -P 7 100M 24M' ${path}`);
  assert.deepEqual([await one.must(FILES), await two.must(FILES)], ["", "data.qcow2\n"]);
  const [seen, unseen] = await Promise.all(
    [one, two].map(async (desk) => JSON.parse(await desk.must("virtx trash list -o json"))[0]),
  );
  assert.deepEqual(seen.files, [{ path, state: "kept" }]);
  assert.deepEqual([unseen.files, unseen.size], [[{ ...seen.files[0], unseen: true }], seen.size]);
  assert.match((await two.sh("virtx trash empty --all --yes")).stderr, /is in a local pool of host/);
  await one.must("virtx trash empty --all --yes");
  assert.equal(await one.must(`find ${POOL} -type f -size +1M`), "");
  assert.ok(Number.parseInt(await two.must(`du -m ${path}`)) < 64, "the copy is thin");
  await two.must("virtx vm delete web1 --storage --now --yes");
}

// tests/lab/writing_guest_test.ts has a guest that writes during the copy.
Deno.test("local disks migrate, encrypted, with their snapshots", async (t) => {
  const step = dependentSteps(t);
  await using drives = new Drives();
  await using lab = await TestLab.up({ hosts: 2 });
  await secureLab(lab);
  for (const n of [1, 2]) await drives.mount(lab, n);
  await using cluster = await LabCluster.start(lab, HALTABLE);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  await step(
    "an abort leaves nothing, and a migration the old file in the trash",
    () => abortAndMigrate(one, two),
  );

  const vm = await KnownVm.start(cluster, seededRandom(1), `${POOL}/known`);
  const moments = new Map<string, Content>();
  const take = async (name: string, flags: string = ""): Promise<void> => {
    await vm.write(20);
    await vm.must(`snapshot create ${name} ${flags}`);
    moments.set(name, vm.content);
  };
  const revert = async (name: string): Promise<string> => {
    const said = await vm.must(`snapshot revert ${name} --yes`);
    vm.content = moments.get(name) ?? [];
    await vm.check(name);
    return said;
  };
  const migrate = async (): Promise<void> => {
    const source = vm.desk;
    const files = await source.must(FILES);
    await vm.write();
    await vm.must("vm migrate --copy-disks");
    vm.at = 3 - vm.at;
    await vm.check("after the migration");
    await source.shows(FILES, NONE);
    assert.equal(await vm.desk.must(FILES), files);
  };
  await vm.write(20);
  // Several chunks, one of them a hole.
  await vm.must(`vm update --disk path=${POOL}/known/b.raw,size=20MiB`);
  vm.content = vm.content.with(1, [...vm.content[1] ?? [], ...Array((18 << 20) / BLOCK_BYTES).fill(0)]);
  await vm.must("snapshot create first");
  moments.set("first", vm.content);
  await take("a", "--memory");
  await take("branch");
  await revert("a");
  await vm.grow(0);

  await step(
    "a kill leaves the guest on its host, and nothing on the target",
    () => killWhenPrepared(cluster, vm),
  );

  await step("memory, branches and a retained disk go along", async () => {
    await migrate();
    await vm.must("vm backup --pool /vms");
    await vm.must("backup restore --restart --yes");
    await vm.snapshots();
    await migrate();
    assert.match(await revert("a"), /resumed from its memory/);
    for (const name of ["first", "branch"]) await revert(name);
    await vm.flatten();
  });

  await step("a kill leaves a VM that is off on its host too", async () => {
    await take("last");
    await vm.write(20);
    await vm.must("vm kill --yes");
    await killWhenPrepared(cluster, vm);
  });

  await step("it arrives with its snapshot, and holes stay holes", async () => {
    await one.must(
      `virtx vm create --name sparse --host virt1 --memory 64MiB --disk ${POOL}/sparse.raw,size=1MiB`,
    );
    await one.must(
      `truncate -s 1T ${POOL}/sparse.raw; qemu-io -f raw -c 'write -P 7 500G 64k' ${POOL}/sparse.raw`,
    );
    const files = await one.must(FILES);
    await one.must("virtx vm migrate known sparse --copy-disks");
    vm.at = 2;
    await vm.check("after the migration");
    await one.shows(FILES, NONE);
    assert.equal(await two.must(FILES), files);
    assert.equal(await two.must(`stat -c %s ${POOL}/sparse.raw`), `${2 ** 40}\n`);
    await two.must(`qemu-io -f raw -c 'read -P 7 500G 64k' -c 'read -P 0 0 1M' ${POOL}/sparse.raw`);
    await revert("last");
    await vm.must("vm start");
    await vm.write();
  });

  await step(
    "a drain takes the running and the stopped VM along, and the resume brings them back",
    async () => {
      assert.match((await two.sh("virtx host drain virt2 --dry-run")).stdout, /--copy-disks/);
      assert.equal(
        (await two.must("virtx host drain virt2 --copy-disks --dry-run")).match(/moved/g)?.length,
        2,
      );
      await two.must("virtx host drain virt2 --copy-disks --postcopy --yes");
      vm.at = 1;
      await vm.write();
      await vm.check("after the drain");
      await two.shows(FILES, NONE);
      await two.must("virtx host resume virt2");
      vm.at = 2;
      await vm.check("after the resume");
      await one.shows(FILES, NONE);
    },
  );
});

Deno.test("no fault in a migration with local disks loses data, or leaves a copy that could be used", async (t) => {
  const step = dependentSteps(t);
  await using drives = new Drives();
  await using lab = await TestLab.up({ hosts: 2 });
  await drives.mount(lab, 1);
  await using cluster = await LabCluster.start(lab, HALTABLE);
  const desks = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const vm = await KnownVm.start(cluster, seededRandom(1), `${POOL}/known`);
  const other = () => desks[2 - vm.at] as CliHost;
  const migrate = vm.line("vm migrate --copy-disks");
  const refusal = async () => (await vm.desk.sh(migrate)).stderr;
  const migrateUpTo = async (n: number, point: string) => {
    await haltAt(lab.host(n), point);
    await vm.desk.shows(`${migrate} --dry-run && echo fits`, /^fits$/m);
    await vm.desk.must(`${migrate} > said 2>&1 &`);
    await cluster.daemon(n).says("halted at a fault point").catch(async (error) =>
      assert.fail(
        `${error}\n${await vm.desk.must("cat said")}${cluster.daemon(n).process.output.slice(-3_000)}`,
      )
    );
    await haltAt(lab.host(n), "");
  };
  /** Waits until one host has the guest and its files, and the other one nothing. */
  const settled = async () => {
    await vm.desk.shows("ls /vms/xml/*/.migrations/*.json", NONE);
    if ((await vm.desk.sh(`virsh domstate ${vm.uuid}`)).code !== 0) vm.at = 3 - vm.at;
    assert.match(await vm.desk.must(`virsh domstate ${vm.uuid}`), /running/);
    assert.match(await vm.desk.must(FILES), BOTH);
    assert.match(await other().must(FILES), NONE);
    await vm.check("after the migration");
    await vm.write();
  };

  await step("it is refused without the pool, and with a file in the way", async () => {
    assert.match(await refusal(), /no local pool is mounted here/);
    await drives.mount(lab, 2);
    await other().must(`mkdir ${POOL}/known && echo precious > ${POOL}/known/b.raw`);
    assert.match(await refusal(), /b.raw" already exists here/);
    assert.equal(await other().must(`cat ${POOL}/known/b.raw && rm ${POOL}/known/b.raw`), "precious\n");
    await vm.write();
  });

  await step("a paused guest stays paused, and its copies are kept", async () => {
    await vm.must("vm pause");
    await vm.desk.must(migrate);
    assert.match(await other().must(`virsh domstate ${vm.uuid}`), /paused/);
    await vm.must("vm resume");
    await settled();
  });

  const points = [
    ...["ended", "resumed", "handed"].map((at) => ["source", `migrate.${at}`]),
    ["source", "trash.renamed"],
    ["target", "arriving.committed"],
    // These come before the copy, so the guest can only stay.
    ...sampleOf([
      ["source", "migrate.begun"],
      ["target", "arriving.reserved"],
      ["target", "arriving.linked"],
    ], 1),
  ];
  for (const [whose, point = ""] of points) {
    await step(`virtxd of the ${whose} is killed at ${point}`, async () => {
      const n = whose === "source" ? vm.at : 3 - vm.at;
      await migrateUpTo(n, point);
      // The guest writes at the target now. If that were lost, a start here must not find old data.
      if (point === "migrate.resumed") assert.match(await vm.desk.must(FILES), NONE);
      await cluster.killDaemon(n);
      await cluster.startDaemon(n, HALTABLE);
      await settled();
    });
  }

  await step("the source dies in the copy: the target does not take the VM over", async () => {
    await migrateUpTo(vm.at, "migrate.prepared");
    await lab.host(vm.at).crash();
    await other().shows("virtx host list", /failed/);
    await ageRecords(other().host);
    await other().shows(`virtx vm register ${vm.uuid} --host virt${3 - vm.at} --yes 2>&1`, /unfinished copy/);
    await lab.lab.boot(lab.host(vm.at));
    await drives.mount(lab, vm.at);
    await cluster.startDaemon(vm.at, HALTABLE);
    await CliHost.set(cluster, vm.at);
    await other().shows(FILES, NONE);
    await vm.must("vm start");
    await settled();
  });

  await step("the source dies after the copy: an administrator can accept the copies", async () => {
    const [source, target] = [vm.at, other()];
    await migrateUpTo(source, "migrate.ended");
    await lab.host(source).crash();
    await target.shows("virtx host list", /failed/);
    await ageRecords(target.host);
    const register = `virtx vm register ${vm.uuid} --host virt${3 - source} --yes 2>&1`;
    await target.shows(register, /may have later data/);
    assert.match(await target.must(FILES), BOTH);
    await target.must(`virtx vm resume ${vm.uuid}`);
    await lab.lab.boot(lab.host(source));
    await drives.mount(lab, source);
    await cluster.startDaemon(source, HALTABLE);
    await CliHost.set(cluster, source);
    await settled();
  });

  await step(
    "no other VM gets an unfinished copy, and it is removed although its VM was deleted",
    async () => {
      const target = 3 - vm.at;
      await migrateUpTo(target, "arriving.linked");
      await cluster.killDaemon(target);
      await vm.desk.shows(
        `virtx vm kill ${vm.name} --yes && virtx vm delete ${vm.name} --storage --yes && echo gone`,
        /gone/,
      );
      {
        using _frozen = cluster.freezeDaemon(vm.at);
        await cluster.startDaemon(target);
        const thief =
          `virtx vm create --name thief --memory 64MiB --host virt${target} --disk ${POOL}/known/a.qcow2`;
        assert.match((await other().sh(thief)).stderr, /unfinished copy/);
      }
      await other().shows(FILES, NONE);
    },
  );
});
