// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { LookingFiles } from "../../../lib/posix/thrifty_worker.ts";
import { TempDir } from "../../support/temp_dir.ts";

// tests/long/nfs_test.ts shows that this has the wanted effect on a real NFS client.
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

// tests/long/nfs_hosts_test.ts looks at the delegations of a real server.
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
