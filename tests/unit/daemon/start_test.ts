// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { TempDir } from "../../support/temp_dir.ts";

const PROGRAM = fileURLToPath(new URL("start_program.ts", import.meta.url));

Deno.test("whichever step of the start fails, the steps before it are undone, so that the next start succeeds", async () => {
  await using root = await TempDir.create();
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--allow-all", "--no-check", "--quiet", PROGRAM, root.path],
    stderr: "inherit",
  }).output();
  const expected = [
    /^Cannot connect to libvirt/,
    /^started, stopped: true$/, // without the storage
    /^given up$/,
    /^Cannot connect to the Serf agent/,
    /^Cannot listen on .*: another program uses the address$/,
    /^started, stopped: true$/,
  ];
  const lines = new TextDecoder().decode(stdout).trimEnd().split("\n");
  for (const [at, pattern] of expected.entries()) assert.match(lines[at] ?? "", pattern);
  assert.equal(lines.length, expected.length);
  assert.ok(success);
});
