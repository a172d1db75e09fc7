// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { PosixError } from "../../../lib/posix/errno.ts";
import { settlesWithin } from "../../../lib/std/timeout.ts";
import type { Storage } from "../../../lib/storage/host/storage.ts";
import { until } from "../../../scripts/lab/until.ts";
import { HOSTILE_PATHS, OTHER_EXTENSIONS } from "../../support/hostile/hostile_paths.ts";
import { localTree } from "../../support/local_tree.ts";
import { LoopDevice, SmallFileSystem } from "../../support/loop_device.ts";
import { DEVICES, fakeDevices } from "../../support/fake_devices.ts";
import { Mounted } from "../../support/mounted.ts";
import { run } from "../../support/run.ts";
import { diskAt, SharedStorage } from "../../support/shared_storage.ts";
import { TempDir } from "../../support/temp_dir.ts";

const { thin, thick, none } = DiskProvisioning;

/** Creates and keeps a disk. */
async function make(storage: Storage, disk = diskAt("/vms/ds/a.qcow2")): Promise<void> {
  const created = await storage.disks.plan(disk, "tag");
  await storage.disks.provision(created, disk);
  await storage.disks.commit(created);
}

for (const format of ["qcow2", "raw"] as const) {
  for (const [word, prov] of [["thin", thin], ["thick", thick]] as const) {
    Deno.test(`a ${word} ${format} disk is created with the size that was asked for, and found to be just that`, async () => {
      await using shared = await SharedStorage.create();
      const disk = diskAt(`/vms/ds/web/disk.${format}`, { prov, size: 24 });
      await make(shared.storage(), disk);
      const file = shared.at(disk.path);
      const info = JSON.parse(await run("qemu-img", "info", "--output=json", "-f", format, file));
      assert.equal(info["virtual-size"], 24 << 20);
      const facts = await shared.storage().disks.inspect(disk);
      assert.deepEqual(
        { ...facts, physicalMiB: 0 },
        { sizeMiB: 24, bytes: 24 << 20, prov, format, physicalMiB: 0, dirty: false },
      );
      assert.ok(
        prov === thick ? facts.physicalMiB >= 24 : facts.physicalMiB <= 1,
        `${facts.physicalMiB} MiB`,
      );
      assert.equal(((await Deno.stat(file)).mode ?? 0) & 0o777, 0o600);
      assert.deepEqual(await shared.names(), ["web/", `web/disk.${format}`]);
    });
  }
}

Deno.test("nothing is created over a file or a symbolic link, and what was there stays", async () => {
  await using shared = await SharedStorage.create();
  await using elsewhere = await TempDir.create();
  await Deno.writeTextFile(shared.at("/vms/ds/a.qcow2"), "precious");
  await Deno.symlink(elsewhere.at("target"), shared.at("/vms/ds/b.qcow2"));
  for (const path of ["/vms/ds/a.qcow2", "/vms/ds/b.qcow2"]) {
    const message = `Cannot create disk "${path}": it already exists; without a size it is used as it is`;
    await assert.rejects(make(shared.storage(), diskAt(path)), { kind: "storage", message });
  }
  assert.equal(await Deno.readTextFile(shared.at("/vms/ds/a.qcow2")), "precious");
  assert.deepEqual(await shared.names(), ["a.qcow2", "b.qcow2"]);
  await assert.rejects(Deno.lstat(elsewhere.at("target")), Deno.errors.NotFound);
});

Deno.test("one of two hosts that create the same file at the same time wins, and the other one's undo leaves it alone", async () => {
  await using shared = await SharedStorage.create();
  const disk = diskAt("/vms/ds/new/a.qcow2");
  const hosts = ["host1", "host2"].map((tag) => ({ tag, storage: shared.storage() }));
  // Both come as far as having their images ready before either may link.
  const barrier = Promise.withResolvers<void>();
  let ready = 0;
  const outcomes = await Promise.all(hosts.map(async ({ tag }) => {
    const storage = shared.storage({
      fault: async (point) => {
        if (point !== "storage.created") return;
        if (++ready === hosts.length) barrier.resolve();
        await barrier.promise;
      },
    });
    const created = await storage.disks.plan(disk, tag);
    try {
      await storage.disks.provision(created, disk);
      return { created, storage, error: undefined };
    } catch (error) {
      return { created, storage, error };
    }
  }));
  const [winner] = outcomes.filter(({ error }) => error === undefined);
  const [loser] = outcomes.filter(({ error }) => error !== undefined);
  assert.ok(winner && loser);
  assert.match((loser.error as Error).message, /it already exists/);
  assert.equal((loser.error as VirtxError).kind, "storage");
  await loser.storage.disks.undo(loser.created);
  await winner.storage.disks.commit(winner.created);
  assert.deepEqual(await shared.names(), ["new/", "new/a.qcow2"]);
  assert.equal((await shared.storage().disks.inspect(disk)).sizeMiB, 16);
});

Deno.test("a thick disk for which there is no room is refused with the sizes, and leaves nothing behind", async () => {
  await using shared = await SharedStorage.create();
  await using small = await SmallFileSystem.create(40);
  const storage = shared.storage({ tree: localTree(small.path, shared.libc) });
  await Deno.mkdir(`${small.path}/ds`);
  for (const format of ["qcow2", "raw"]) {
    const disk = diskAt(`/vms/ds/sub/big.${format}`, { prov: thick, size: 64 });
    await assert.rejects(make(storage, disk), (error: VirtxError) => {
      assert.equal(error.kind, "storage");
      assert.match(
        error.message,
        /^Cannot create disk "\/vms\/ds\/sub\/big\.\w+" \(64 MiB, thick\): .*No space left/,
      );
      const free = Number(/\((\d+) MiB are free\)$/.exec(error.message)?.[1]);
      assert.ok(free > 20 && free < 40, error.message);
      return true;
    });
    assert.deepEqual([...Deno.readDirSync(`${small.path}/ds`)], []);
  }
});

Deno.test("qemu-img is killed when the caller gives up or the time is over, and its temporary file is gone", async () => {
  await using shared = await SharedStorage.create();
  // A qemu-img that hangs, as one on a dead network file system does.
  const program = shared.dir.at("hanging-qemu-img");
  const pidFile = shared.dir.at("pid");
  await Deno.writeTextFile(
    program,
    `#!/bin/sh\necho $$ > ${pidFile}.new\nmv ${pidFile}.new ${pidFile}\nexec sleep 300\n`,
  );
  await Deno.chmod(program, 0o755);
  const disk = diskAt("/vms/ds/sub/a.qcow2");

  const attempt = async (timeoutMs: number, signal?: AbortSignal) => {
    const storage = shared.storage({ qemuImg: program, timeoutMs });
    await storage.disks.provision(await storage.disks.plan(disk, "tag"), disk, signal);
  };
  const assertGone = async () => {
    const pid = (await Deno.readTextFile(pidFile)).trim();
    await assert.rejects(Deno.lstat(`/proc/${pid}`), Deno.errors.NotFound);
    assert.deepEqual(await shared.names(), []);
    await Deno.remove(pidFile);
  };

  await assert.rejects(attempt(2_000), {
    kind: "timeout",
    message: /sub\/a\.qcow2".*no progress for 2 s/,
  });
  await assertGone();

  const giveUp = new AbortController();
  const attempted = attempt(60_000, giveUp.signal);
  attempted.catch(() => {});
  await until("qemu-img to start", () => Deno.lstat(pidFile).catch(() => undefined), 60_000);
  giveUp.abort();
  await assert.rejects(attempted, { kind: "cancelled", message: /it was cancelled/ });
  await assertGone();

  await assert.rejects(attempt(60_000, AbortSignal.abort()), { kind: "cancelled" });
  assert.deepEqual(await shared.names(), []);
});

Deno.test("an empty qcow2 disk that is drafted in memory equals one that is made in its place", async () => {
  await using shared = await SharedStorage.create();
  const drafts = shared.dir.at("drafts");
  await Deno.mkdir(drafts);
  await Deno.writeTextFile(`${drafts}/leftover`, "");
  const { disks, pools } = shared.storage({ drafts });
  pools.typeOf = () => "nfs4";
  const disk = diskAt("/vms/ds/a.qcow2", { prov: thin, size: 10 << 20 });
  const draft = await disks.draft(disk) ?? assert.fail("there is no draft");
  assert.deepEqual([await shared.names(), [...Deno.readDirSync(drafts)]], [[], []]);
  const created = await disks.plan(disk, "tag");
  await disks.provision(created, { ...disk, draft });
  await disks.commit(created);
  await make(shared.storage(), { ...disk, path: "/vms/ds/b.qcow2" });
  await run("cmp", shared.at(disk.path), shared.at("/vms/ds/b.qcow2"));
  assert.equal(((await Deno.stat(shared.at(disk.path))).mode ?? 0) & 0o777, 0o600);

  for (
    const other of [{ prov: thick }, { path: "/vms/ds/c.raw" }, { source: disk.path }, { size: 65 << 20 }]
  ) {
    assert.equal(await disks.draft({ ...disk, ...other }), undefined);
  }
  pools.typeOf = () => "xfs";
  assert.equal(await disks.draft(disk), undefined);
  pools.typeOf = () => "ext4";
  await Deno.remove(drafts);
  await Deno.writeTextFile(drafts, "");
  assert.equal(await disks.draft(disk), undefined, "a failure leaves the work to provision");
  await Deno.remove(drafts);
  assert.deepEqual(await disks.draft(disk), draft, "and does not last");
});

Deno.test("a draft that times out fails, so that qemu-img is not waited for twice", async () => {
  await using shared = await SharedStorage.create();
  const qemuImg = shared.dir.at("hanging-qemu-img");
  await Deno.writeTextFile(qemuImg, "#!/bin/sh\nexec sleep 300\n", { mode: 0o755 });
  const drafts = shared.dir.at("drafts");
  const { disks, pools } = shared.storage({ drafts, qemuImg, timeoutMs: 40 });
  pools.typeOf = () => "nfs4";
  await assert.rejects(disks.draft(diskAt("/vms/ds/a.qcow2")), {
    kind: "timeout",
    message: /a\.qcow2".*no progress for/,
  });
  assert.deepEqual([await shared.names(), [...Deno.readDirSync(drafts)]], [[], []]);
});

Deno.test("a missing qemu-img is reported, with nothing left behind", async () => {
  await using shared = await SharedStorage.create();
  const missing = shared.storage({ qemuImg: shared.dir.at("no-qemu-img") });
  await assert.rejects(make(missing), {
    kind: "storage",
    message: /Cannot create disk "\/vms\/ds\/a\.qcow2".*no-qemu-img/,
  });
  assert.deepEqual(await shared.names(), []);
});

Deno.test("disks that cannot be created are refused before anything happens", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage({ blockDevices: ["/dev/loop0"] });
  for (
    const [disk, message] of [
      [diskAt("/dev/loop0"), /block devices are never created/],
      [diskAt("/vms/ds/a.iso"), /an ISO image cannot be created/],
      [diskAt("/vms/ds/a.raw", { prov: none }), /must be thin or thick/],
      [diskAt("/vms/ds/a.raw", { size: 0 }), /size of 0 MiB/],
      [diskAt("/vms/ds/a.raw", { size: 1.5 }), /size of 1.5 MiB/],
      [diskAt("/vms/ds/a.raw", { size: 2 ** 31 }), /size of 2 PiB/],
      [diskAt(`/vms/ds/${"a".repeat(240)}.raw`), /is not below/],
    ] as const
  ) {
    await assert.rejects(storage.disks.plan(disk, "0123456789"), { kind: "invalid", message });
  }
  await assert.rejects(storage.disks.plan(diskAt("/vms/ds/a.raw"), "../x"), { kind: "internal" });
  assert.deepEqual(await shared.names(), []);
});

Deno.test("no path leads out of /vms/ds: not by dots, nor protocols, nor a symbolic link on the way", async () => {
  await using shared = await SharedStorage.create();
  await using elsewhere = await TempDir.create();
  const storage = shared.storage();
  await Deno.writeTextFile(elsewhere.at("a.raw"), "x".repeat(1 << 20));
  await Deno.symlink(elsewhere.path, shared.at("/vms/ds/link"));
  await Deno.mkdir(shared.at("/vms/ds/sub"));
  await Deno.symlink("../sub", shared.at("/vms/ds/sub/link"));
  await Deno.symlink(elsewhere.at("a.raw"), shared.at("/vms/ds/b.raw"));
  const before = await shared.names();

  for (const path of HOSTILE_PATHS) {
    const disk = diskAt(path);
    await assert.rejects(storage.disks.plan(disk, "tag"), { kind: "invalid" }, path);
    await assert.rejects(storage.disks.inspect(disk), { kind: "invalid" }, path);
    // The trash takes other tools' overlays, whatever their extension.
    if (OTHER_EXTENSIONS.includes(path)) assert.equal(await storage.disks.mark(path), undefined);
    else await assert.rejects(storage.disks.mark(path), { kind: "invalid" }, path);
  }
  await assert.rejects(storage.disks.mark("/vms/ds/link/a.snap1"), { kind: "storage" });
  for (const path of ["/vms/ds/../a", "/vms/ds/ci/a", "/vms/ds/.virtxd/a"]) {
    await assert.rejects(storage.disks.mark(path), { kind: "invalid" }, path);
  }
  for (const path of ["/vms/ds/link/a.raw", "/vms/ds/sub/link/a.raw"]) {
    const refusal = { kind: "storage", message: /link" is a symbolic link$/ };
    await assert.rejects(storage.disks.plan(diskAt(path), "tag"), refusal);
    await assert.rejects(storage.disks.inspect(diskAt(path)), refusal);
    await assert.rejects(storage.disks.mark(path), refusal);
  }
  await assert.rejects(storage.disks.inspect(diskAt("/vms/ds/b.raw")), {
    kind: "invalid",
    message: /not a regular file/,
  });
  await assert.rejects(storage.disks.mark("/vms/ds/b.raw"), {
    kind: "invalid",
    message: /not a regular file/,
  });
  assert.deepEqual(await shared.names(), before);
  assert.equal((await Deno.stat(elsewhere.at("a.raw"))).size, 1 << 20);
});

Deno.test("without /vms/ds nothing is created on the disk below the mount point", async () => {
  await using shared = await SharedStorage.create();
  await Deno.remove(shared.at("/vms/ds"));
  const storage = shared.storage();
  const refusal = { kind: "storage", message: /does not exist: is the shared storage mounted\?/ };
  await assert.rejects(storage.disks.plan(diskAt("/vms/ds/a.raw"), "tag"), refusal);
  await assert.rejects(storage.seeds.write("6ba7b810-9dad-41d1-80b4-00c04fd430c8", {}), refusal);
});

Deno.test("where a file system below /vms/ds is not mounted, nothing is created or deleted until it is, or is given up", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const [fast, pool] = [shared.dir.at("fast"), shared.at("/vms/ds/fast pool")];
  for (const directory of [fast, pool]) await Deno.mkdir(directory);
  const disk = diskAt("/vms/ds/fast pool/web/a.raw");
  const mounted = async (task: () => Promise<unknown>) => {
    await using _mount = await Mounted.bind(fast, pool);
    await task();
  };
  await mounted(() => make(storage, disk));
  const refusal = {
    kind: "storage",
    message:
      /: no file system is mounted at "\/vms\/ds\/fast pool" on this host.*remove \/vms\/\.virtxd\/pools\//,
  };
  for (const host of [storage, shared.storage()]) {
    await assert.rejects(make(host, disk), refusal);
    await assert.rejects(host.disks.mark(disk.path), refusal);
  }
  await make(storage, diskAt("/vms/ds/fast.raw"));
  assert.deepEqual(await shared.names(), ["fast pool/", "fast.raw"]);
  await mounted(async () => assert.ok(await storage.disks.mark(disk.path)));
  await Deno.remove(`${shared.root}/.virtxd/pools`, { recursive: true });
  await make(storage, disk);
});

Deno.test("where another file system is mounted in the place of the cluster's, no VM gets or loses a disk", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const pool = shared.at("/vms/ds/fast");
  const disk = diskAt("/vms/ds/fast/a.raw");
  await Deno.mkdir(pool);
  for (const name of ["one", "two"]) await Deno.mkdir(shared.dir.at(name));
  shared.mountsSeem("nfs4");
  const on = async (name: string, task: () => Promise<unknown>) => {
    await using _mount = await Mounted.bind(shared.dir.at(name), pool);
    await task();
  };
  const refusal = {
    kind: "storage",
    message:
      /another file system is mounted at "\/vms\/ds\/fast" on this host .*remove \/vms\/\.virtxd\/pools\/\w+\.json/,
  };
  await on("one", () => make(storage, disk));
  await Deno.writeTextFile(shared.dir.at("two/a.raw"), "of somebody else");
  for (const host of [storage, shared.storage()]) {
    await on("two", async () => {
      await assert.rejects(make(host, diskAt("/vms/ds/fast/b.raw")), refusal);
      await assert.rejects(host.disks.mark(disk.path), refusal);
      await assert.rejects(host.disks.identify(disk.path), refusal);
      await assert.rejects(host.files.requireSoleName(disk.path), refusal);
      assert.match(await host.pools.intruderAt("/vms/ds/fast") ?? "", refusal.message);
    });
    await on("one", async () => {
      assert.ok((await host.disks.identify(disk.path)).identity);
      assert.equal(await host.pools.intruderAt("/vms/ds/fast"), undefined);
    });
  }
  shared.mountsSeem("ext4"); // each host has its own
  await on("two", async () => assert.ok(await storage.disks.mark(disk.path)));
});

Deno.test("no VM gets a disk on a file system that other hosts have at another path, until it has moved", async () => {
  await using shared = await SharedStorage.create();
  shared.mountsSeem("nfs4");
  const [here, there] = [shared.storage(), shared.storage()];
  const pool = shared.dir.at("pool");
  await Deno.mkdir(pool);
  const at = async (name: string, task: () => Promise<unknown>) => {
    const path = shared.at(`/vms/ds/${name}`);
    await Deno.mkdir(path, { recursive: true });
    await using _mount = await Mounted.bind(pool, path);
    await task();
  };
  await at("a", () => here.pools.announce());
  await Deno.writeTextFile(`${pool}/x.raw`, "of a VM that runs");
  const refusal = {
    kind: "storage",
    message:
      /belongs at "\/vms\/ds\/a", and is mounted at "\/vms\/ds\/b" .* remove \/vms\/ds\/b\/\.virtxd\/storage\.json/,
  };
  await at("b", async () => {
    await there.pools.announce();
    await assert.rejects(there.files.requireSoleName("/vms/ds/b/x.raw"), refusal);
    await assert.rejects(make(there, diskAt("/vms/ds/b/y.raw")), refusal);
    assert.ok(await there.disks.mark("/vms/ds/b/x.raw")); // it can be deleted
  });
  await at("a", () => here.files.requireSoleName("/vms/ds/a/x.raw"));
  await at("b", async () => {
    await Deno.remove(`${pool}/.virtxd/storage.json`);
    await there.files.requireSoleName("/vms/ds/b/x.raw");
    await make(there, diskAt("/vms/ds/b/y.raw"));
  });
});

Deno.test("on a file system that is mounted inside another one below /vms/ds, no VM gets a disk", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const [outer, inner] = [shared.at("/vms/ds/outer"), shared.at("/vms/ds/outer/deep/inner")];
  await Deno.mkdir(outer);
  await using _outer = await Mounted.tmpfs(outer);
  await Deno.mkdir(inner, { recursive: true });
  await using _inner = await Mounted.tmpfs(inner);
  const refusal = { kind: "storage", message: /mounted inside another one, "\/vms\/ds\/outer";/ };
  await assert.rejects(make(storage, diskAt("/vms/ds/outer/deep/inner/a.raw")), refusal);
  await Deno.writeTextFile(`${inner}/b.raw`, "there");
  await assert.rejects(storage.files.requireSoleName("/vms/ds/outer/deep/inner/b.raw"), refusal);
  assert.ok(await storage.disks.mark("/vms/ds/outer/deep/inner/b.raw")); // it can be deleted
  await make(storage, diskAt("/vms/ds/outer/deep/a.raw"));
});

Deno.test("a file is one, whichever path leads to it", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const at = (name: string) => shared.at(`/vms/ds/${name}`);
  await Deno.mkdir(at("new"));
  await Deno.mkdir(at("twice"));
  for (const name of ["new/a.raw", "new/b.raw"]) await Deno.writeTextFile(at(name), "content");
  await Deno.symlink("new", at("old"));
  await Deno.symlink("new/a.raw", at("link.raw"));
  await Deno.link(at("new/a.raw"), at("hard.raw"));
  await using _mount = await Mounted.bind(at("new"), at("twice"));
  const names = ["old/a.raw", "link.raw", "hard.raw", "twice/a.raw"].map((name) => `/vms/ds/${name}`);
  const others = [...names, "/vms/ds/old/c.raw", "/vms/ds/new/b.raw", at("old/a.raw")];
  const same = await storage.paths.sameFiles(["/vms/ds/new/a.raw", "/vms/ds/gone.raw"], others);
  assert.deepEqual(same.map(({ other }) => other).toSorted(), [...names, at("old/a.raw")].toSorted());
  assert.deepEqual(await storage.paths.sameFiles(["/vms/ds/gone.raw"], ["/vms/ds/none.raw"]), []);
});

Deno.test("the name that other hosts know a file by is found, whatever links and mounts lead to it here", async () => {
  await using shared = await SharedStorage.create();
  await using here = await TempDir.create();
  const storage = shared.storage();
  await Deno.mkdir(shared.at("/vms/ds/web"));
  for (const name of ["a.raw", "web/b.raw"]) {
    await Deno.writeTextFile(shared.at(`/vms/ds/${name}`), "content");
  }
  await Deno.writeTextFile(here.at("own.raw"), "content");
  await Deno.symlink(shared.at("/vms/ds"), here.at("link"));
  await Deno.symlink("link/web/b.raw", here.at("other.img"));
  await Deno.mkdir(here.at("mount"));
  await using _mount = await Mounted.bind(shared.at("/vms/ds/web"), here.at("mount"));
  const names = {
    "link/a.raw": "/vms/ds/a.raw",
    "link/new.raw": "/vms/ds/new.raw",
    "other.img": "/vms/ds/web/b.raw",
    "mount/b.raw": "/vms/ds/web/b.raw",
    "own.raw": undefined,
    "none/a.raw": undefined,
    "own.raw/a.raw": undefined,
  };
  for (const [name, common] of Object.entries(names)) {
    assert.equal(await storage.paths.commonPath(here.at(name)), common, name);
  }
  assert.equal(await storage.paths.commonPath(`${here.at("link/a.raw")}\0`), undefined);
});

Deno.test("an image and a loop device that leads to it are one", async () => {
  await using shared = await SharedStorage.create();
  await using device = await LoopDevice.create(7);
  await Deno.symlink(device.dir.path, shared.at("/vms/ds/there"));
  const storage = shared.storage();
  const image = "/vms/ds/there/backing";
  const isSame = async (path: string, other: string) =>
    (await storage.paths.sameFiles([path], [other])).length > 0;
  assert.ok(await isSame(image, device.path));
  assert.ok(await isSame(device.path, image));
  {
    await using partition = await device.partition();
    assert.ok(await isSame(image, partition.path));
    assert.ok(await isSame(partition.path, image));
  }
  assert.equal(await storage.paths.commonPath(device.path), undefined);
  const own = shared.at("/vms/ds/own.raw");
  await Deno.copyFile(device.backing, own);
  const loop = (await run("losetup", "--find", "--show", own)).trim();
  try {
    assert.equal(await storage.paths.commonPath(loop), "/vms/ds/own.raw");
  } finally {
    await run("losetup", "--detach", loop);
  }
});

Deno.test("files are compared whatever names other tools and images have for them", async () => {
  await using shared = await SharedStorage.create();
  await Deno.writeTextFile(shared.at("/vms/ds/a.raw"), "content");
  const names = ["with\ttab.raw", `${"long".repeat(60)}.qcow2`].map((name) => `/vms/ds/${name}`);
  for (const name of names) await Deno.link(shared.at("/vms/ds/a.raw"), shared.at(name));
  const others = [
    "/vms/ds/a\0.raw",
    "/srv/a\0.raw",
    "/vms/ds/none/",
    `/vms/ds/${"long".repeat(99)}`,
    ...names,
  ];
  const same = await shared.storage().paths.sameFiles(["/vms/ds/a.raw"], others);
  assert.deepEqual(same.map(({ other }) => other).toSorted(), names.toSorted());
});

Deno.test("an image that is deleted just before its header is read has no backing file", async () => {
  await using shared = await SharedStorage.create();
  await Deno.writeTextFile(shared.at("/vms/ds/a.qcow2"), "content");
  const { tree } = shared;
  const { readStart } = tree.files;
  tree.files.readStart = async (path, bytes) => {
    await Deno.remove(path);
    return await readStart.call(tree.files, path, bytes);
  };
  assert.equal(await shared.storage({ tree }).paths.backingFile("/vms/ds/a.qcow2"), undefined);
});

Deno.test("shared file systems that hang delay nothing that is about files on others", async () => {
  await using shared = await SharedStorage.create();
  const hung = shared.at("/vms/ds/hung");
  await Deno.mkdir(hung);
  for (const name of ["a.raw", "b.raw"]) await Deno.writeTextFile(shared.at(`/vms/ds/${name}`), "content");
  await Deno.symlink("a.raw", shared.at("/vms/ds/link.raw"));
  await using _mount = await Mounted.tmpfs(hung);
  shared.mountsSeem("nfs4");
  const { tree } = shared;
  const { identity } = tree.files;
  tree.files.identity = (path, options) =>
    path.startsWith(hung) ? new Promise(() => {}) : identity.call(tree.files, path, options);
  const others = ["/vms/ds/hung/a.raw", `${hung}/b.raw`, "/vms/ds/link.raw"];
  const found = shared.storage({ tree }).paths.sameFiles(["/vms/ds/a.raw"], others);
  assert.ok(await settlesWithin(60_000, found), "it waits for the file system that hangs");
  assert.deepEqual(await found, [{ path: "/vms/ds/a.raw", other: "/vms/ds/link.raw" }]);
});

Deno.test("a LUN is one, whichever of its devices a path leads to", async () => {
  await using shared = await SharedStorage.create();
  const identifiers: Readonly<Record<string, string>> = {
    "/dev/mapper/mpatha": "mpath-360014055a5a5a5a5",
    "/dev/sda": "naa.60014055a5a5a5a5",
    "/dev/sdb": "naa.60014055a5a5a5a6",
    "/dev/nvme0n1": "eui.0025385a5a5a5a5a",
    "/dev/dm-1": "mpath-eui.0025385a5a5a5a5a",
    "/dev/vg0/a": "LVM-a",
    "/dev/sda1": "naa.60014055a5a5a5a5-part1",
    "/dev/sda2": "naa.60014055a5a5a5a5-part2",
    "/dev/mapper/mpatha-part1": "part1-mpath-360014055a5a5a5a5",
    "/dev/sdc": "t10.QEMU    QEMU HARDDISK   drive-scsi0-0-0-1",
    "/dev/sdd": "t10.QEMU    QEMU HARDDISK   drive-scsi0-0-0-1",
    "/dev/rbd0": "rbd-7d3b-2-10a7--",
    "/dev/rbd/pool/web": "rbd-7d3b-2-10a7--",
    "/dev/mapper/safe": "CRYPT-LUKS2-7d3b5c1e000040008000000000000001-safe",
    "/dev/mapper/secret": "CRYPT-LUKS2-7d3b5c1e000040008000000000000001-secret",
    "/dev/mapper/plain": "CRYPT-PLAIN-plain",
  };
  shared.libc.blockDeviceName = (path) => identifiers[path];
  const storage = shared.storage();
  const paths = Object.keys(identifiers);
  const same: string[] = [];
  for (const [at, path] of paths.entries()) {
    for (const { other } of await storage.paths.sameFiles([path], paths.slice(at + 1))) {
      same.push(`${path} ${other}`);
    }
  }
  assert.deepEqual(same, [
    "/dev/mapper/mpatha /dev/sda",
    "/dev/nvme0n1 /dev/dm-1",
    "/dev/sda1 /dev/mapper/mpatha-part1",
    "/dev/rbd0 /dev/rbd/pool/web",
    "/dev/mapper/safe /dev/mapper/secret",
  ]);
});

Deno.test("a LUN overlaps its partitions and the devices on them, but two partitions do not overlap", async () => {
  await using shared = await SharedStorage.create();
  fakeDevices(shared.libc);
  const storage = shared.storage();
  const paths = Object.keys(DEVICES);
  const overlaps = async (path: string) =>
    (await storage.paths.sameFiles([path], paths.filter((other) => other !== path))).map(({ other }) =>
      other
    );
  const [lun = "", boot = "", rest = "", web = "", mail = "", path = "", map = "", part = ""] = paths;
  assert.deepEqual(await overlaps(lun), [boot, rest, web, mail]);
  assert.deepEqual(await overlaps(boot), [lun]);
  assert.deepEqual(await overlaps(rest), [lun, web, mail]);
  assert.deepEqual(await overlaps(web), [lun, rest]);
  assert.deepEqual(await overlaps(path), [map, part]);
  assert.deepEqual(await overlaps(part), [path, map]);
});

Deno.test("the kernel tells which partitions a disk has, and of which disk one is", async () => {
  await using shared = await SharedStorage.create();
  await using device = await LoopDevice.create(7);
  await using partition = await device.partition();
  const overlaps = async (path: string, other: string) =>
    (await shared.storage().paths.sameFiles([path], [other, "/dev/null"])).length === 1;
  assert.ok(await overlaps(device.path, partition.path));
  assert.ok(await overlaps(partition.path, device.path));
});

Deno.test("a block device that its host has mounted is not given to a VM", async () => {
  await using shared = await SharedStorage.create();
  await using mounted = await SmallFileSystem.create(8);
  const { device: { path } } = mounted;
  const storage = shared.storage({ blockDevices: [path] });
  const refused = {
    kind: "conflict",
    message: `Cannot use disk "${path}": this host has mounted it, or a part of it, at ${mounted.path}`,
  };
  await assert.rejects(storage.disks.inspect(diskAt(path)), refused);
  await assert.rejects(storage.disks.identify(path), refused);
});

Deno.test("the cluster's list allows a LUN by its name, and a device without one by a path that all hosts share", async () => {
  await using shared = await SharedStorage.create();
  await using device = await LoopDevice.create(7);
  const { libc } = shared;
  const { path } = device;
  const storage = shared.storage({ blockDevices: [] });
  const allowed = (pattern: string) => {
    storage.devices.allowed.follow([pattern]);
    return storage.paths.allowsDevice(path);
  };
  libc.blockDeviceName = () => "mpath-3600a0980aa01aa01";
  assert.deepEqual(["*", "600a0980*", "600a0980aa01aa01", "600a0980aa01aa0", "naa.*", "600A*"].map(allowed), [
    true,
    true,
    true,
    false,
    false,
    false,
  ]);
  const hint =
    /--block-devices of virtxd allows it here, or on all hosts: virtx storage allow 600a0980aa01aa01$/;
  await assert.rejects(storage.disks.inspect(diskAt(path)), { kind: "denied", message: hint });

  libc.blockDeviceName = () => undefined;
  assert.deepEqual(["*", path, "/dev/loop*", "/dev/sd*"].map(allowed), [false, true, true, false]);
  assert.equal(storage.paths.worldWideName(path), undefined);
  storage.devices.allowed.follow([path]);
  assert.equal(storage.paths.worldWideName(path), path);
  assert.equal(storage.paths.worldWideName("/dev/null"), undefined);
  assert.deepEqual(await storage.disks.identify(path), { identity: path, sizeMiB: 7 });
  libc.blockDeviceName = () => "naa.600a0980aa01aa01"; // a LUN's own name counts
  assert.equal(storage.paths.worldWideName(path), "600a0980aa01aa01");
});

Deno.test("a LUN is listed once, by the path that it has on all hosts, and with the reason why VMs do not get it", async () => {
  await using shared = await SharedStorage.create();
  const { libc } = shared;
  const [one, two] = ["600a0980aa01aa01", "600a0980aa01aa02"];
  const names: Readonly<Record<string, string>> = {
    "/dev/sda": `naa.${one}`,
    "/dev/sdb": `naa.${one}`,
    "/dev/dm-0": `mpath-3${one}`,
    "/dev/mapper/data": `mpath-3${one}`,
    "/dev/sda1": `naa.${one}-part1`,
    "/dev/dm-1": "LVM-a",
    "/dev/sdc": `naa.${two}`,
    [`/dev/disk/by-id/wwn-0x${two}`]: `naa.${two}`,
    "/dev/sdd": "t10.ATA     own",
  };
  const kernelNames = ["sda", "sdb", "dm-0", "sda1", "dm-1", "sdc", "sdd", "loop0"];
  libc.kernelNames = (path) => path === "/sys/class/block" ? kernelNames : [];
  libc.findKernelFile = (path) => path.endsWith("/dm-0/dm/name") ? "data\n" : undefined;
  libc.blockDeviceNumber = (path) => {
    if (path in names) return "253:9999";
    throw new PosixError("ENOENT", `"${path}" does not exist`);
  };
  libc.blockDeviceName = (path) => names[path];
  libc.blockDeviceBytes = () => 8 << 20;
  const storage = shared.storage({ blockDevices: [] });
  storage.devices.allowed.follow([two]);
  const refusal = "no administrator has allowed it to VMs";
  assert.deepEqual(await storage.paths.luns(), [
    { name: one, path: "/dev/mapper/data", sizeMiB: 8, refusal },
    { name: two, path: `/dev/disk/by-id/wwn-0x${two}`, sizeMiB: 8, refusal: undefined },
  ]);
  assert.deepEqual(storage.paths.lunAt("/dev/dm-1"), {
    name: "LVM-a",
    path: "/dev/dm-1",
    sizeMiB: 8,
    refusal,
  });
  assert.equal(storage.paths.lunAt("/dev/sdd"), undefined);
  const { readKernelFile } = libc;
  libc.readKernelFile = (path) =>
    `${readKernelFile.call(libc, path)}9 1 253:9999 / /srv rw - ext4 /dev/sdc rw\n`;
  assert.match((await storage.paths.luns())[1]?.refusal ?? "", /mounted it, .* at \/srv$/);
});

Deno.test("a block device is taken only if the configuration allows its path, and never created or deleted", async () => {
  await using shared = await SharedStorage.create();
  await using device = await LoopDevice.create(7);
  await Deno.writeFile(device.backing, new TextEncoder().encode("QFI\xfb precious"), {
    append: false,
    create: false,
  });
  await Deno.truncate(device.backing, 7 << 20);
  await run("losetup", "--set-capacity", device.path);
  const content = await Deno.readFile(device.backing);
  const disk = diskAt(device.path);
  const facts = { sizeMiB: 7, prov: none, format: "raw", physicalMiB: 7, dirty: false };

  for (const patterns of [[device.path], ["/dev/loop*"], ["/dev/null", device.path]]) {
    assert.deepEqual(await shared.storage({ blockDevices: patterns }).disks.inspect(disk), facts);
  }
  const sizes = { capacity: 7 << 20, allocation: 7 << 20, physical: 7 << 20 };
  assert.deepEqual(await shared.storage({ blockDevices: [device.path] }).disks.measure(device.path), sizes);
  for (
    const patterns of [[], ["/dev/loop"], ["/*"], ["/dev/lo.p*"], [`${device.path}0`], ["/dev/disk/by-id/*"]]
  ) {
    const message =
      `Cannot use disk "${device.path}": VMs are not allowed to use this block device; --block-devices of virtxd allows it here`;
    await assert.rejects(shared.storage({ blockDevices: patterns }).disks.inspect(disk), {
      kind: "denied",
      message,
    });
  }
  const storage = shared.storage({ blockDevices: ["/dev/*"] });
  await assert.rejects(storage.disks.inspect(diskAt("/dev/null")), {
    kind: "invalid",
    message: /not a block device/,
  });
  await assert.rejects(storage.disks.inspect(diskAt("/dev/none")), {
    kind: "invalid",
    message: /does not exist/,
  });
  await assert.rejects(storage.disks.mark(device.path), { kind: "invalid", message: /never deleted/ });
  assert.deepEqual(await Deno.readFile(device.backing), content);
});
