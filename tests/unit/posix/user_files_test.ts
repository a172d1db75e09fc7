// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PosixError } from "../../../lib/posix/errno.ts";
import { UserFiles } from "../../../lib/posix/user_files.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { testWithAndWithoutFfi } from "./support/with_and_without_ffi.ts";

function codeOf(action: () => void): string {
  try {
    action();
  } catch (error) {
    assert.ok(error instanceof PosixError);
    return error.errno;
  }
  return "";
}

function modeOf({ mode }: Deno.FileInfo): number {
  return (mode ?? 0) & 0o777;
}

testWithAndWithoutFfi("a file is written for its user only, and replaced atomically", async () => {
  await using dir = await TempDir.create();
  using files = UserFiles.open();
  const path = dir.at("config.toml");
  files.replace(path, "one\n");
  files.replace(path, "zwei ä\n");
  assert.equal(await Deno.readTextFile(path), "zwei ä\n");
  assert.equal(modeOf(await Deno.stat(path)), 0o600);
  assert.deepEqual((await Array.fromAsync(Deno.readDir(dir.path))).map(({ name }) => name), ["config.toml"]);
});

testWithAndWithoutFfi(
  "a file is written for whom it is for, whatever the umask is; a link replaces nothing",
  async () => {
    await using dir = await TempDir.create();
    using files = UserFiles.open();
    const umask = Deno.umask(0o077);
    try {
      files.makeDirectory(dir.at("all/below"), 0o755);
      files.replace(dir.at("all/below/file"), "x", { mode: 0o644, owner: 0 });
    } finally {
      Deno.umask(umask);
    }
    for (const path of ["all", "all/below"]) assert.equal(modeOf(await Deno.stat(dir.at(path))), 0o755);
    assert.equal(modeOf(await Deno.stat(dir.at("all/below/file"))), 0o644);
    files.link("below/file", dir.at("all/link"));
    assert.equal(await Deno.readTextFile(dir.at("all/link")), "x");
    assert.equal(codeOf(() => files.link("elsewhere", dir.at("all/link"))), "EEXIST");
  },
);

testWithAndWithoutFfi("a file that must be new does not replace another", async () => {
  await using dir = await TempDir.create();
  using files = UserFiles.open();
  files.create(dir.at("x"), "mine");
  assert.equal(codeOf(() => files.create(dir.at("x"), "other")), "EEXIST");
  assert.equal(await Deno.readTextFile(dir.at("x")), "mine");
});

testWithAndWithoutFfi("directories are created with their parents, for their user only", async () => {
  await using dir = await TempDir.create();
  using files = UserFiles.open();
  files.makeDirectory(dir.at("a/b/c"));
  files.makeDirectory(dir.at("a/b/c"));
  assert.equal(modeOf(await Deno.stat(dir.at("a/b/c"))), 0o700);
  files.create(dir.at("file"), "");
  assert.equal(codeOf(() => files.makeDirectory(dir.at("file/below"))), "ENOTDIR");
});

testWithAndWithoutFfi("a failed write is reported and leaves nothing behind", async () => {
  await using dir = await TempDir.create();
  using files = UserFiles.open();
  assert.equal(codeOf(() => files.replace(dir.at("none/x"), "")), "ENOENT");
  await Deno.mkdir(dir.at("taken"));
  assert.equal(codeOf(() => files.replace(dir.at("taken"), "x")), "EISDIR");
  assert.deepEqual((await Array.fromAsync(Deno.readDir(dir.path))).map(({ name }) => name), ["taken"]);
});

testWithAndWithoutFfi("removing a missing file is not an error", async () => {
  await using dir = await TempDir.create();
  using files = UserFiles.open();
  files.create(dir.at("x"), "");
  files.remove(dir.at("x"));
  files.remove(dir.at("x"));
  assert.deepEqual(await Array.fromAsync(Deno.readDir(dir.path)), []);
});
