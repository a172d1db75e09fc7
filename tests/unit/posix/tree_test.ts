// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Libc } from "../../../lib/posix/libc.ts";
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("only plain names are in the tree", () => {
  const tree = localTree("/vms");
  assert.equal(tree.at("a/b c/.d"), "/vms/a/b c/.d");
  for (const name of ["", "/", "/a", "a/", "a//b", ".", "..", "a/../b", "a/./b", "a\0"]) {
    assert.throws(() => tree.at(name), { kind: "invalid", errno: "EINVAL" }, name);
  }
});

Deno.test("missing directories are listed from the outermost on, and created durably on demand", async () => {
  await using dir = await TempDir.create();
  const tree = localTree(dir.path);
  assert.deepEqual(await tree.missing(""), []);
  assert.deepEqual(await tree.missing("a/b/c"), ["a", "a/b", "a/b/c"]);
  await tree.make("a/b", 0o750);
  assert.equal(((await Deno.stat(dir.at("a/b"))).mode ?? 0) & 0o777, 0o750);
  assert.deepEqual(await tree.missing("a/b/c"), ["a/b/c"]);
  await Promise.all(Array.from({ length: 4 }, () => tree.make("a/b/c/d", 0o750)));
  assert.deepEqual(await tree.missing("a/b/c/d"), []);
});

Deno.test("a symbolic link or a file on the way and a missing root are refused, but the root may be a link", async () => {
  await using dir = await TempDir.create();
  await Deno.mkdir(dir.at("real"));
  await Deno.symlink(".", dir.at("real/link"));
  await Deno.writeTextFile(dir.at("real/file"), "");
  await Deno.symlink("real", dir.at("root"));
  const tree = localTree(dir.at("root"));
  await assert.rejects(tree.missing("link/x"), {
    errno: "ELOOP",
    message: /root\/link" is a symbolic link$/,
  });
  await assert.rejects(tree.make("file/x", 0o750), {
    errno: "ENOTDIR",
    message: /root\/file" is not a directory$/,
  });
  const none = localTree(dir.at("none"));
  await assert.rejects(none.make("a", 0o750), {
    kind: "storage",
    errno: "ENOENT",
    message: /is the shared storage mounted/,
  });
});

Deno.test("the shortcut for hosts without NFS finds what the walk finds", async () => {
  using libc = Libc.open();
  libc.hasNfsClient = () => false;
  await using dir = await TempDir.create();
  for (const at of ["dir", "dir/dir", "dir/dir/dir"]) {
    await Deno.mkdir(`${dir.at(at)}/dir`, { recursive: true });
    await Deno.symlink("dir", `${dir.at(at)}/link`);
    await Deno.writeTextFile(`${dir.at(at)}/file`, "");
  }
  const names = ["dir", "link", "file", "none"];
  for (const root of names.map((name) => dir.at(`dir/${name}`))) {
    for (const name of names.flatMap((one) => names.map((other) => `${one}/${other}`))) {
      const found = await localTree(root, libc).missing(name).catch(String);
      assert.deepEqual(found, await localTree(root).missing(name).catch(String), `${root}/${name}`);
    }
  }
});
