// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../scripts/command.ts";

/** Deno has raised the limit by the time a program runs, so the program lowers it again. */
const PROGRAM = `
  import { execFileSync } from "node:child_process";
  import { prepareRuntime } from "${import.meta.resolve("../../../lib/serve/runtime.ts")}";
  const prlimit = (...args) => String(execFileSync("prlimit", ["--pid", String(Deno.pid), ...args]));
  prlimit("--nofile=256:1000");
  prepareRuntime();
  console.log(prlimit("--nofile", "--noheadings", "--output=SOFT"));
`;

Deno.test("the daemon raises its limit of open files", async () => {
  assert.equal(Number(await must([Deno.execPath(), "eval", PROGRAM])), 1_000);
});
