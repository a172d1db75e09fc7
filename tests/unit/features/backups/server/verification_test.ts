// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { decodeManifest } from "../../../../../lib/storage/backups/backup_manifest.ts";
import { CheckSchedule } from "../../../../../lib/features/backups/server/check_schedule.ts";
import { BackupSchedule, type Track } from "../../../../../lib/features/backups/server/schedule.ts";
import { run } from "../../../../support/run.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { seededRandom } from "../../../../support/virtual_time.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

const DISK = "/vms/ds/web.raw", IMAGE = "disk0.qcow2", MANIFEST = "backup.json";
const BACKUP = { pool: "/vms", full: false, exclude: [], deadline: 1 };
const L1_TABLE = 196_608, DATA = 900_000, DAY_MS = 86_400_000;
const CONTROL = {
  signal: new AbortController().signal,
  begun() {},
  stoppedEarly() {},
  follow() {},
  warn() {},
};
const track: Track = (_op, _vm, work) => work(CONTROL);

/** A VM whose disk begins with a MiB of ones. */
async function start() {
  let onFinished = async () => {};
  const host = await VmHost.start((point) => point === "backup.finished" ? onFinished() : undefined);
  const { vms, shared, storage } = host;
  const vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(DISK, { size: 4 }) };
  const vm = await vms.create({ vmdef, host: "" });
  const io = (path: string, command: string) => run("qemu-io", "-f", "raw", "-c", command, shared.at(path));
  await io(DISK, "write -P 1 0 1M");
  const [backups, store] = [await vms.backupService.backups(), await storage.backups()],
    health = new Health();
  const path = (name: string, file: string) => store.file({ vm, pool: "/vms", name }, file);
  return {
    ...{ vm, backups, store, shared, io, path },
    scheduling: {
      queue: vms.primitives.queue,
      slots: host.backupServices.slots,
      offsite: vms.backupService.offsite,
    },
    take: async () => (await backups.take(vm, BACKUP)).name,
    afterBackup: (task: () => Promise<void>) => onFinished = task,
    /** Adds an incremental backup with UEFI variables. */
    async addChild(parent: string) {
      const { manifest } = await store.find(vm, parent), place = await store.plan(vm, "/vms", Date.now());
      await store.createImage(place, 0, 4 << 20, path(parent, IMAGE));
      await Deno.writeTextFile(path(place.name, "variables.fd"), "boot order");
      const disks = manifest.disks.map((disk) => ({ ...disk, parent: { name: parent, id: manifest.id } }));
      return (await store.finish(place, { ...manifest, id: crypto.randomUUID(), disks })).name;
    },
    async flip(name: string, file: string, at: number) {
      const bytes = await Deno.readFile(path(name, file));
      await Deno.writeFile(path(name, file), bytes.with(at, (bytes[at] ?? 0) ^ 4));
    },
    restore(name: string) {
      const osdisk = diskAt("/vms/ds/new.raw", { size: 4, source: DISK, backup: `${vm}/${name}/0` });
      return vms.update(vm, { vmdef: { ...vmdef, osdisk }, deletestorage: true });
    },
    download: (name: string) => backups.read({ vm, name, disk: 0 }, { offset: 0, length: 4 << 20 }),
    async alert() {
      await vms.backupService.reportDamagedBackups(health);
      return health.conditions.map(({ reason }) => reason).join();
    },
    [Symbol.asyncDispose]: () => host[Symbol.asyncDispose](),
  };
}

Deno.test("damage stops restores and downloads, and is reported until it is repaired", async () => {
  await using scene = await start();
  const { vm, backups, flip, restore, download, alert } = scene;
  const base = await scene.take(), child = await scene.addChild(base);
  const verify = (name: string) => backups.verify(vm, name);
  const places = [
    [IMAGE, 0],
    [IMAGE, L1_TABLE + 5],
    [IMAGE, DATA],
    [`${IMAGE}.sums`, 70],
    [MANIFEST, 0],
  ] as const;
  for (const [file, at] of places) {
    for (const use of [restore, download, verify]) {
      await flip(base, file, at);
      await assert.rejects(use(child), new RegExp(`of backup ${base} is damaged`));
      assert.match(await alert(), new RegExp(`"web".* so ${base}, ${child} cannot be restored`));
      assert.deepEqual((await backups.list(vm)).map(({ flaw }) => flaw !== ""), [true, true]);
      await flip(base, file, at);
      assert.deepEqual(await backups.verify(vm), {
        verified: [base, child],
        unchecked: [],
        unrestorable: [],
      });
      assert.equal(await alert(), "");
    }
  }
  await flip(child, "variables.fd", 3);
  await assert.rejects(restore(child), /variables.fd of backup .* is damaged/);
  assert.deepEqual(await scene.shared.names(), ["web.raw"]);
  await Deno.remove(scene.path(child, IMAGE).replace(IMAGE, ""), { recursive: true });
  await alert();
  assert.equal(await alert(), "");
  await restore(base);
  await scene.io("/vms/ds/new.raw", "read -P 1 0 1M");
});

Deno.test("a damaged manifest is noticed and listed, and its backup can be deleted", async () => {
  await using scene = await start();
  const { vm, backups, path } = scene, name = await scene.take(), random = seededRandom(1);
  const bytes = await Deno.readFile(path(name, MANIFEST));
  bytes.forEach((byte, at) => {
    assert.equal(decodeManifest(bytes.with(at, byte ^ 1 << Math.floor(random() * 8))), "damaged", `at ${at}`);
  });
  for (const length of [0, 2 << 20]) {
    await Deno.truncate(path(name, MANIFEST), length);
    assert.match((await backups.list())[0]?.flaw ?? "", /backup.json .* is damaged/);
  }
  const next = await scene.take();
  assert.match(await scene.alert(), /backup.json/);
  await backups.delete(vm, name);
  await assert.rejects(Deno.stat(path(name, IMAGE)), Deno.errors.NotFound);
  assert.deepEqual((await backups.list()).map(({ name }) => name), [next]);
  assert.equal(await scene.alert(), "");
});

Deno.test("a backup without checksums restores, and is marked with those based on it", async () => {
  await using scene = await start();
  const { vm, backups, path } = scene, name = await scene.take();
  const manifest = JSON.parse(await Deno.readTextFile(path(name, MANIFEST)));
  await Deno.writeTextFile(
    path(name, MANIFEST),
    JSON.stringify({ ...manifest, checksums: undefined, sha256: undefined }),
  );
  await Deno.remove(path(name, `${IMAGE}.sums`));
  const child = await scene.addChild(name);
  assert.deepEqual(await backups.verify(vm), { verified: [], unchecked: [name, child], unrestorable: [] });
  assert.equal((await scene.download(child)).bytes.indexOf(0), 1 << 20);
  await scene.restore(child);
  await scene.io("/vms/ds/new.raw", "read -P 1 0 1M");
});

Deno.test("a verification that is cancelled or fails half-way records nothing", async () => {
  await using scene = await start();
  const { vm, backups, store } = scene, stop = new AbortController();
  await scene.io(DISK, "write -P 1 0 4M");
  await scene.take();
  const all = await store.list(vm);
  await assert.rejects(
    store.verify(all, 1, { signal: stop.signal, onRead: () => stop.abort() }),
    /cancelled/,
  );
  const onRead = () => {
    throw new VirtxError("storage_unavailable", "hung");
  };
  await assert.rejects(store.verify(all, 1, { onRead }), /hung/);
  assert.deepEqual((await backups.list(vm)).map(({ flaw, verified }) => [flaw, verified]), [["", 0]]);
});

Deno.test("schedules keep the last good backup, replace a damaged one, and verify when due", async () => {
  await using scene = await start();
  const { vm, backups, store } = scene;
  let now = Date.now();
  const schedule = new BackupSchedule({
    ...scene.scheduling,
    backups,
    store,
    clock: () => now,
    log: silentLogger,
  });
  const checks = new CheckSchedule({ backups, store, clock: () => now, log: silentLogger });
  const intact = async () => (await backups.list(vm)).map(({ flaw }) => flaw === "");
  const damageLatest = async () => scene.flip((await store.list(vm)).at(-1)?.name ?? "", IMAGE, DATA);
  const backUp = async () => {
    now += 2 * DAY_MS;
    await schedule.runDue([{ vm, rule: { everyMs: DAY_MS, keep: 1, pool: "/vms" } }], track);
    return await intact();
  };
  assert.deepEqual(await backUp(), [true]);
  await scene.io(DISK, "write -P 2 1M 64k");
  scene.afterBackup(damageLatest);
  assert.deepEqual(await backUp(), [true, false]);
  scene.afterBackup(async () => {});
  assert.deepEqual(await backUp(), [true]);

  await damageLatest();
  for (const isIntact of [true, false]) {
    now += 20 * DAY_MS;
    await checks.verify(new Map([[vm, { everyMs: 30 * DAY_MS }]]), track);
    assert.deepEqual(await intact(), [isIntact]);
  }
});
