// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { until } from "../../../scripts/lab/until.ts";
import { run } from "../../support/run.ts";

Deno.test("a test that is killed leaves no loop device behind", async () => {
  const module = import.meta.resolve("../../support/loop_device.ts");
  const test = `
    const { device } = await (await import("${module}")).SmallFileSystem.create(8);
    console.log(device.backing);
    Deno.kill(Deno.pid, "SIGKILL");`;
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", test] }).output();
  const backing = new TextDecoder().decode(stdout).trim();
  assert.match(backing, /\/backing$/);
  await until("its file to be removed", () => !existsSync(backing) || undefined, 30_000);
  assert.ok(!(await run("losetup", "--list")).includes(backing));
});
