// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runTool, type Tool } from "../../../lib/posix/run_tool.ts";

const SH: Tool = { path: "/bin/sh", from: "dash", timeoutMs: 600_000, answers: true };

Deno.test("a tool gets its own environment, and nothing of the daemon's", async () => {
  const script = 'echo "$WORD $LC_ALL ${HOME:-none}"; echo a >&2; echo b >&2; exit 3';
  assert.deepEqual(await runTool({ ...SH, env: { WORD: "hello" } }, ["-c", script]), {
    code: 3,
    signal: null,
    stdout: "hello C none\n",
    stderr: "a; b",
  });
});

Deno.test("the signal that ends a tool is told", async () => {
  assert.equal((await runTool(SH, ["-c", "kill -TERM $$"])).signal, "SIGTERM");
});

Deno.test("a tool that is missing names its package", async () => {
  await assert.rejects(runTool({ ...SH, path: "/bin/no-such" }, []), /apt-get install dash/);
});
