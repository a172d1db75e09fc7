// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ChangedFiles, PRIVATE, READABLE } from "../../../lib/setup/changed_files.ts";
import { parseSetupArguments } from "../../../lib/setup/setup_arguments.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("changed files are restored with their permissions, and new ones removed", async () => {
  await using dir = await TempDir.create();
  using files = new ChangedFiles();
  const [old, fresh, link] = [dir.at("old"), dir.at("a/b/fresh"), dir.at("link")];
  await Deno.writeTextFile(old, "one", { mode: 0o640 });
  assert.equal(await files.write(old, "two", READABLE), true);
  assert.equal(await files.write(old, "two", READABLE), false);
  assert.equal(await files.write(old, "three", PRIVATE), true);
  assert.equal(await files.write(fresh, "new", PRIVATE), true);
  assert.equal(await files.link("old", link), true);
  assert.equal(await files.link("other", link), false);
  assert.equal(await Deno.readTextFile(link), "three");
  const shared = dir.at("shared");
  await Deno.mkdir(`${shared}/below`, { recursive: true });
  await Deno.symlink("nowhere", `${shared}/old`);
  await files.rememberAll(shared);
  await Deno.remove(`${shared}/old`);
  await Deno.writeTextFile(`${shared}/below/new`, "new");
  await files.restore();
  assert.equal(await Deno.readLink(`${shared}/old`), "nowhere");
  assert.deepEqual(await Array.fromAsync(Deno.readDir(`${shared}/below`)), []);
  assert.equal(await Deno.readTextFile(old), "one");
  assert.equal((await Deno.stat(old)).mode, 0o100640);
  for (const path of [fresh, link]) await assert.rejects(Deno.lstat(path), Deno.errors.NotFound);
});

Deno.test("the command lines of init and join are understood, or the mistake is named", () => {
  const options = { address: undefined, force: false, replaceInsecure: false };
  assert.deepEqual(parseSetupArguments("init", []), { kind: "init", restore: undefined, ...options });
  assert.deepEqual(parseSetupArguments("init", ["--force", "--address=::1", "--restore", "a.backup"]), {
    ...options,
    kind: "init",
    restore: "a.backup",
    address: "::1",
    force: true,
  });
  assert.deepEqual(parseSetupArguments("join", ["-", "virt1", "--address", "10.0.0.2"]), {
    ...options,
    kind: "join",
    token: "-",
    at: "virt1",
    address: "10.0.0.2",
    hosts: undefined,
  });
  assert.deepEqual(parseSetupArguments("join", ["--replace-insecure", "--hosts=3", "vxj_x", "10.0.0.1"]), {
    ...options,
    kind: "join",
    token: "vxj_x",
    at: "10.0.0.1",
    replaceInsecure: true,
    hosts: 3,
  });
  assert.deepEqual(parseSetupArguments("join", ["-h"]), { kind: "help" });
  assert.deepEqual(parseSetupArguments("leave", []), { kind: "leave" });
  assert.equal(parseSetupArguments("leave", ["virt1"]).kind, "mistake");
  const mistakes: readonly (readonly ["init" | "join", readonly string[], RegExp])[] = [
    ["init", ["10.0.0.1"], /no argument 10.0.0.1/],
    ["init", ["--adress", "x"], /no flag --adress.*--address/],
    ["init", ["--address"], /needs an IP address/],
    ["init", ["--address", "virt1"], /needs an IP address/],
    ["init", ["--restore"], /--restore needs a file/],
    ["join", ["vxj_x"], /needs a token and the address/],
    ["join", ["--hosts", "1", "vxj_x", "10.0.0.1"], /--hosts must be at least 2/],
    ["init", ["--hosts", "3"], /no flag --hosts/],
  ];
  for (const [command, args, message] of mistakes) {
    const request = parseSetupArguments(command, args);
    assert.match(request.kind === "mistake" ? request.message : "", message);
  }
});
