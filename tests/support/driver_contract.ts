// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { diskRef, type DriverKind, inNetworkPool, supports } from "../../lib/model/storage/disk_ref.ts";
import { DRY_RUN } from "../../lib/model/dry_run.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { type Ceph, RBD } from "../../scripts/lab/ceph.ts";
import { runKilledAt } from "./killed.ts";
import { LoopDevice } from "./loop_device.ts";
import { diskAt, SharedStorage } from "./shared_storage.ts";
import { deleteDisk, examplePaths, storageAt, volumesAt } from "./storage_drivers.ts";

const PROGRAM = fileURLToPath(new URL("../unit/storage/driver_program.ts", import.meta.url));

/** The fault points of each step. A driver that changes nothing has none. */
const FAULT_POINTS: Readonly<Record<DriverKind, Readonly<Record<string, readonly string[]>>>> = {
  file: {
    create: ["storage.reserved", "storage.created", "storage.linked"],
    commit: ["storage.committed"],
    undo: ["storage.unlinked", "storage.undone"],
    delete: ["trash.recorded", "trash.renamed", "trash.moved"],
  },
  lun: {},
  iscsi: {},
  rbd: {
    create: ["rbd.created", "rbd.filled", "rbd.named"],
    commit: [],
    undo: ["rbd.removed"],
    delete: ["trash.recorded", "rbd.trashed", "trash.moved"],
  },
  lvm: {
    create: ["volume.leased", "volume.created", "volume.zeroed", "volume.leased", "volume.named"],
    commit: [],
    undo: ["volume.leased", "volume.removed"],
    delete: ["volume.leased", "volume.removed"],
  },
};

async function open(kind: DriverKind, start: () => Promise<Ceph | undefined>) {
  await using stack = new AsyncDisposableStack();
  const shared = stack.use(await SharedStorage.create());
  const device = kind === "lun" || kind === "lvm" ? stack.use(await LoopDevice.create(16)).path : "";
  const site = { kind, root: shared.root, device, login: (await start())?.login };
  const storage = storageAt(site, shared.libc), { disks } = storage, [path, missing] = examplePaths(site);
  const disk = diskAt(path);
  const create = async () => {
    const created = await disks.plan(disk, crypto.randomUUID());
    await disks.provision(created, disk);
    await disks.commit(created);
  };
  const volumes = async () => site.login ? await (await disks.native(RBD)).volumes(RBD) : volumesAt(site);
  const contents = async () => [...await shared.names(), ...(await volumes()).map(({ name }) => name)];
  const other = storageAt(site, shared.libc), otherHost = () => other.disks;
  for (const { network } of [storage, other]) stack.use(network.drivers);
  stack.defer(async () => {
    const mark = site.login && await disks.mark(path);
    if (mark) await (await disks.native(path)).trash.put({ path, mark });
  });
  return Object.assign(stack.move(), {
    site,
    storage,
    disks,
    disk,
    path,
    missing,
    create,
    contents,
    otherHost,
  });
}

/** Declares the tests that every storage driver has to pass. */
export function driverContract(
  kind: DriverKind,
  start: () => Promise<Ceph | undefined> = () => Promise.resolve(undefined),
): void {
  const test = (name: string, fn: () => Promise<void>) =>
    Deno.test(`${kind} driver: ${name}`, {
      ignore: kind !== "file" && Deno.uid() !== 0,
      ...kind === "rbd" && { sanitizeResources: false, sanitizeOps: false },
    }, fn);
  const steps = Object.entries(FAULT_POINTS[kind]);

  test("it does what it declares, and refuses the rest", async () => {
    await using host = await open(kind, start);
    const { disks, disk, path } = host, ref = diskRef(path), driver = await disks.driver(path);
    assert.equal(ref.kind, kind);
    assert.ok(ref.identity !== "unknown" && ref.lock !== "unknown");
    assert.equal(steps.length, supports(path, "create") ? 4 : 0);
    assert.equal(supports(path, "create"), supports(path, "trash") !== supports(path, "destroy"));
    const parts = [
      [supports(path, "create"), driver.creator, () => disks.plan(disk, "tag")],
      [supports(path, "create"), driver.creator, () => disks.mark(path)],
      [supports(path, "resize"), driver.resize, () => disks.resize(disk)],
      [
        supports(path, "destroy"),
        driver.destroy,
        () => disks.destroy(path, { inode: "", bytes: 0, modified: "" }),
      ],
      [inNetworkPool(path), driver.native, () => disks.native(path)],
      [ref.access === "activation", driver.activate, () => disks.activate(path)],
    ] as const;
    for (const [isDeclared, part, call] of parts) {
      assert.equal(part !== undefined, isDeclared, String(call));
      if (!isDeclared) await assert.rejects(call, /are never/);
    }
  });

  test("hosts agree on a disk, and name one that is missing", async () => {
    await using host = await open(kind, start);
    const { disks, disk, path, missing } = host;
    if (supports(path, "create")) await host.create();
    assert.equal((await disks.inspect(disk)).sizeMiB, 16);
    assert.deepEqual(await host.otherHost().identify(path), await disks.identify(path));
    if (supports(path, "resize")) await disks.resize({ ...disk, size: 32 }, DRY_RUN);
    assert.equal((await disks.measure(path)).capacity, 16 << 20);
    for (const call of [() => disks.inspect(diskAt(missing)), () => disks.identify(missing)]) {
      await assert.rejects(call, (error) => error instanceof VirtxError && error.message.includes(missing));
    }
    if (!supports(path, "resize")) return;
    await disks.resize({ ...disk, size: 32 });
    assert.equal((await disks.inspect(disk)).sizeMiB, 32);
  });

  if (steps.length === 0) return;

  test("a late undo or deletion spares another disk at the same path", async () => {
    await using host = await open(kind, start);
    const { storage, disks, disk, path } = host;
    const overtaken = await disks.plan(disk, "late");
    assert.deepEqual(await host.contents(), []);
    await host.create();
    const mark = await disks.mark(path);
    assert.ok(mark);
    await deleteDisk(storage, path, mark);
    await host.create();
    const identity = await disks.identify(path);
    await assert.rejects(host.create, /exists/);
    await disks.undo(overtaken);
    await deleteDisk(storage, path, mark);
    assert.deepEqual(await disks.identify(path), identity);
  });

  if (kind === "lvm") {
    test("a resize that is killed leaves the old or the new size, and can be repeated", async () => {
      const reached: string[] = [];
      for (let n = 1; reached.length === n - 1; n++) {
        await using host = await open(kind, start);
        const { site, disks, disk, path } = host;
        await host.create();
        const point = await runKilledAt(n, PROGRAM, "resize", JSON.stringify({ site, created: { path } }));
        if (point !== undefined) reached.push(`${point} ${(await disks.identify(path)).sizeMiB}`);
        await disks.resize({ ...disk, size: 32 });
        assert.deepEqual(volumesAt(site).map(({ name, bytes }) => [name, bytes]), [["a.disk0", 32 << 20]]);
      }
      const points = ["leased 16", "created 16", "leased 16", "freed 16", "extended 32"];
      assert.deepEqual(reached, points.map((point) => `volume.${point}`));
    });

    test("a resize that is cancelled or too large takes no space", async () => {
      await using host = await open(kind, start);
      const { disks, disk, path } = host;
      await host.create();
      await assert.rejects(disks.resize({ ...disk, size: 1_041 }, DRY_RUN), /only 1 GiB free/);
      const stop = new AbortController();
      const onProgress = () => stop.abort(new VirtxError("cancelled", "it was cancelled"));
      await assert.rejects(
        disks.resize({ ...disk, size: 32 }, { signal: stop.signal, onProgress }),
        /cancelled/,
      );
      assert.deepEqual([await host.contents(), (await disks.identify(path)).sizeMiB], [["a.disk0"], 16]);
    });

    test("readers share one lease, and refuse a volume that has changed", async () => {
      await using host = await open(kind, start);
      const { storage: { contents, leases }, disks, disk, path } = host;
      await host.create();
      let held = 0;
      leases.hold = () => {
        held++;
        return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve(void held--) });
      };
      const stamp = await contents.stamp(path);
      const { hold = assert.fail() } = await contents.ofDisk(path, []);
      for (const reader of await Promise.all([hold(), hold()])) {
        assert.equal(held, 1);
        await reader[Symbol.asyncDispose]();
      }
      assert.equal(await contents.stamp(path), stamp);
      await disks.resize({ ...disk, size: 32 });
      await assert.rejects(hold, /replaced or resized/);
      assert.equal(held, 0);
      await using _guest = await disks.activate(path);
      assert.notEqual(await contents.stamp(path), stamp);
    });

    test("qemu-img copies one device to another", async () => {
      await using host = await open(kind, start);
      await using source = await LoopDevice.create(16);
      const data = new Uint8Array(16 << 20).fill(7, 4_096, 8_192);
      await Deno.writeFile(source.backing, data);
      const device = { format: "raw", isDevice: true, bytes: data.length, physicalMiB: 16 } as const;
      const { qemuImg, devices } = host.storage;
      const before = devices.writtenBytes(host.site.device);
      await qemuImg.fillVolume({ ...device, file: source.path }, { ...device, file: host.site.device });
      assert.deepEqual(await Deno.readFile(host.site.device), data);
      assert.ok(devices.writtenBytes(host.site.device) - before >= 4_096);
    });
  }

  for (const [step, points] of steps) {
    test(`killed at any fault point of ${step}, it recovers`, async () => {
      const reached: string[] = [];
      for (let n = 1; reached.length === n - 1; n++) {
        await using host = await open(kind, start);
        const { site, storage, disks, disk, path } = host;
        const created = await disks.plan(disk, "tag");
        if (step !== "create") await disks.provision(created, disk);
        if (step === "delete") await disks.commit(created);
        const mark = step === "delete" ? await disks.mark(path) : undefined;
        const point = await runKilledAt(n, PROGRAM, step, JSON.stringify({ site, created, mark }));
        if (point !== undefined) reached.push(point);
        for (const attempt of ["recovered", "recovered again"]) {
          if (mark) await deleteDisk(storage, path, mark);
          else await disks[step === "commit" ? "commit" : "undo"](created);
          const left = await host.contents(), why = `${attempt} after ${point}: ${left}`;
          if (step !== "commit") assert.deepEqual(left, [], why);
          else {
            assert.ok(left.every((name) => path.includes(name)), why);
            assert.equal((await disks.inspect(disk)).sizeMiB, 16, why);
          }
        }
      }
      assert.deepEqual(reached, points);
    });
  }
}
