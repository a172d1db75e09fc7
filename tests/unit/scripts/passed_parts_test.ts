// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../scripts/command.ts";
import { PassedParts, sourceVersion } from "../../../scripts/test/passed_parts.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("what has passed counts in resumed runs of the same commit, until a run begins anew", async () => {
  await using dir = await TempDir.create();
  const open = (commit: string, resumes: boolean) =>
    PassedParts.open(`${dir.path}/lab/passed.txt`, { commit, resumes });
  await (await open("one", true)).add("a");
  await (await open("two", true)).add("b");
  const resumed = await open("two", true);
  assert.equal(resumed.before("a"), undefined);
  assert.match(resumed.before("b") ?? "", /^on [\d-]+ at two$/);
  assert.equal((await open("two", false)).before("b"), undefined);
  assert.equal((await open("two", true)).before("b"), undefined);
});

Deno.test("each uncommitted edit is another version of the source", async () => {
  await using dir = await TempDir.create();
  const git = (...args: string[]) =>
    must(["git", "-C", dir.path, "-c", "user.name=test", "-c", "user.email=test@example.org", ...args]);
  assert.notEqual(await sourceVersion(dir.path), await sourceVersion(dir.path));
  await Deno.writeTextFile(dir.at("tracked"), "");
  await git("init");
  await git("add", ".");
  await git("commit", "--no-gpg-sign", "-m", "first");
  const versions = new Set([await sourceVersion(dir.path)]);
  for (const [at, name] of ["tracked", "tracked", "new", "new"].entries()) {
    await Deno.writeTextFile(dir.at(name), `${at}`);
    versions.add(await sourceVersion(dir.path)).add(await sourceVersion(dir.path));
  }
  assert.equal(versions.size, 5);
});
