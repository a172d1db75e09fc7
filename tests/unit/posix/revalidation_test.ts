// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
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
});
