// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { FileCall } from "../../../lib/posix/files.ts";
import { replyTo } from "../../../lib/posix/files_reply.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { LookingFiles } from "../../../lib/posix/thrifty_worker.ts";
import { TempDir } from "../../support/temp_dir.ts";

// tests/platforms/nfs_test.ts shows that this has the wanted effect on a real NFS client.
Deno.test("with NFS, the nearest directory that exists and the file are revalidated before each look", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  const asked: string[] = [];
  const revalidate = libc.revalidate.bind(libc);
  libc.revalidate = (path) => (asked.push(path), revalidate(path));
  const files = new LocalFiles(libc);
  const file = directory.at("new/file");

  libc.hasNfsClient = () => false;
  assert.equal(await files.lstat(file), undefined);
  assert.equal(asked.length, 0);

  libc.hasNfsClient = () => true;
  const looks: ((path: string) => Promise<unknown>)[] = [
    files.lstat,
    files.realPath,
    files.identity,
    files.unlink,
    (path: string) => files.read(path, 1),
  ];
  for (const look of looks) {
    assert.ok(!await look.call(files, file));
    assert.deepEqual(asked.splice(0), [directory.at("new/."), directory.at("."), file]);
  }

  await Deno.mkdir(file, { recursive: true });
  await files.lstatDown([directory.at("new"), file]);
  assert.deepEqual(asked.splice(0), [".", "new", "new/file"].map((name) => directory.at(name)));
  await Deno.symlink("new", directory.at("root"));
  await files.lstatDown([directory.at("root"), directory.at("root/file")]);
  assert.deepEqual(asked, [".", "root", "root/.", "root/file"].map((name) => directory.at(name)));
});

// tests/platforms/nfs_hosts_test.ts looks at the delegations of a real server.
Deno.test("with NFS, files are read without a delegation, or as usual where that fails", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  const file = directory.at("record");
  await Deno.writeTextFile(file, "usual");
  const [files, looking] = [new LocalFiles(libc), new LookingFiles(libc)];
  const texts = async () =>
    [await files.read(file, 9), await looking.read(file, 9), await files.readStart(file, 7)]
      .map((bytes) => new TextDecoder().decode(bytes));

  libc.hasNfsClient = () => true;
  assert.deepEqual(await texts(), ["usual", "usual", "usual"]);
  await assert.rejects(files.read(file, 4), { errno: "EFBIG" });
  libc.readUndelegated = () => Promise.resolve(new TextEncoder().encode("fresh"));
  assert.deepEqual(await texts(), ["fresh", "fresh", "fresh"]);
});

Deno.test("stamps are those that earlier versions publish, and NFS revalidates each directory once", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  for (const name of ["a longer name", "é"]) await Deno.writeTextFile(directory.at(name), name);
  await Deno.utime(directory.at("é"), 1, 1.9996);
  await Deno.symlink("é", directory.at("link"));
  const paths = ["a longer name", "missing", "é", "link"].map((name) => directory.at(name));
  const files = new LocalFiles(libc), stamper = libc.stamper.bind(libc), asked: string[] = [];
  libc.stamper = (revalidates, blocks) => {
    const stampOf = stamper(revalidates, blocks);
    return (path) => (revalidates && asked.push(path), stampOf(path));
  };
  for (const hasNfs of [false, true]) {
    libc.hasNfsClient = () => hasNfs;
    assert.deepEqual(await files.stamps(paths), await new LocalFiles().stamps(paths));
    assert.deepEqual(asked, hasNfs ? [directory.at("."), ...paths] : []);
  }
  const onPool = asked.splice(0);
  assert.deepEqual(await files.stamps(paths, true), await new LocalFiles().stamps(paths));
  assert.deepEqual(asked, onPool);
  await assert.rejects(files.stamps([directory.at("é/below")]), { code: "ENOTDIR" });
  for (const end of ["\0", "/.".repeat(5_000)]) await assert.rejects(files.stamps([directory.path + end]));
});

Deno.test("with spare threads, revalidations overlap and the answers stay the same", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  await Deno.mkdir(directory.at("a/b"), { recursive: true });
  await Deno.symlink("a", directory.at("link"));
  await Deno.writeTextFile(directory.at("file"), "");
  const revalidate = libc.revalidate.bind(libc);
  let open = 0;
  let roundTrips = 0;
  let isReplaced = false;
  libc.hasNfsClient = () => true;
  libc.revalidate = async (path) => {
    if (open++ === 0) roundTrips++;
    const inode = await revalidate(path);
    open--;
    return isReplaced && path.endsWith("/a") ? 1n : inode;
  };
  const files = new LocalFiles(libc, 3);
  const walk = async (files: LocalFiles, first: string, second: string): Promise<unknown> => {
    roundTrips = 0;
    const found = await files.lstatDown([
      directory.path,
      directory.at(first),
      directory.at(`${first}/${second}`),
    ]);
    return found.map((kind) => kind && [kind.isDirectory, kind.isSymlink]);
  };
  for (const first of ["a", "link", "file", "missing"]) {
    for (const second of ["b", "missing"]) {
      assert.deepEqual(await walk(new LocalFiles(), first, second), await walk(files, first, second));
      if (first === "a") assert.equal(roundTrips, 1);
    }
  }
  isReplaced = true;
  await walk(files, "a", "b");
  assert.equal(roundTrips, 4, "what was revalidated below a replaced directory counts for nothing");

  const paths = Array.from({ length: 30 }, (_, at) => directory.at(["a", "file", "missing"][at % 3] ?? ""));
  assert.deepEqual(await files.stamps(paths), await new LocalFiles().stamps(paths));
  await assert.rejects(files.stamps([...paths, directory.at("file/below")]), { code: "ENOTDIR" });
  roundTrips = 0;
  await files.lstat(directory.at("file"));
  assert.equal(roundTrips, 1, "a failure returns its threads");
});

Deno.test("on NFS a directory is synced beside the check of the storage, but nothing is written", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  libc.hasNfsClient = () => true;
  const files = new LocalFiles(libc, 3);
  const path = directory.at("id");
  await Deno.writeTextFile(path, "");
  const provided = { path, ...await files.mountedFile(path) ?? assert.fail() };
  const outcome = async (call: FileCall, ...args: unknown[]): Promise<string | undefined> => {
    const reply = await replyTo(files, { id: 1, call, args, mount: "", provided });
    return "failure" in reply ? reply.failure.code : "done";
  };
  assert.equal(await outcome("syncDirectory", directory.path), "done");
  assert.equal(await outcome("syncDirectory", directory.at("missing")), "ENOENT");
  await Deno.remove(path);
  for (const call of ["syncDirectory", "syncDirectoryIfAny", "mkdir"] as const) {
    for (const target of [directory.path, directory.at("missing")]) {
      assert.equal(await outcome(call, target, 0o755), "ESTALE");
    }
  }
  assert.deepEqual(await files.directories(directory.path), []);
});

Deno.test("a temporary file is removed if the storage goes just after it was checked", async () => {
  using libc = Libc.open();
  await using directory = await TempDir.create();
  const files = new LocalFiles(libc);
  const path = directory.at("id");
  await Deno.writeTextFile(path, "");
  const provided = { path, ...await files.mountedFile(path) ?? assert.fail() };
  files.create = (...args) => Deno.remove(path).then(() => LocalFiles.prototype.create.apply(files, args));
  const args = [directory.at(".disk.tmp"), 0o600];
  const reply = await replyTo(files, { id: 1, call: "create", args, mount: "", provided });
  assert.equal("failure" in reply && reply.failure.code, "ESTALE");
  assert.deepEqual(await files.names(directory.path), []);
});
