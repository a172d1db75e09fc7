// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { startCompiler } from "../../../scripts/check/compiler.ts";
import { proseDecisions } from "../../../scripts/check/prose.ts";
import { OTHER_TEXTS } from "../../../scripts/check/prose_exceptions.ts";
import { ROOT } from "../../../scripts/paths.ts";

function refused(path: string, sources: readonly string[]): string[] {
  using compiler = startCompiler();
  return sources.filter((text, at) =>
    proseDecisions(compiler.createSourceFile(`/${at}.ts`, text).sourceFile, path).length > 0
  );
}

Deno.test("proseDecisions finds each way to look for words in a message", () => {
  const sources = [
    'failure?.startsWith("given up: ")',
    'errorMessage(error).includes("busy")',
    'reason.includes("memory")',
    'error.detail.text.endsWith("late")',
    "/full/.test(problem.reason)",
    "pattern.exec(warning)",
    "error.message.includes(IMPORTED_WORDS)",
    'issue.message === "is not known"',
    'const END = /has run out/; const renamed = ""; END.test(renamed)',
    'text.includes("--now")',
  ];
  assert.deepEqual(refused("lib/page/a.ts", sources), sources);
});

Deno.test("proseDecisions accepts codes, keywords, repetitions and the output of programs", () => {
  const sources = [
    'hasCode(reason, "--now")',
    'run.reason === "host_away"',
    "error.message.includes(issue.message)",
    'stderr.includes("no such file")',
    'path.startsWith("/vms")',
  ];
  assert.deepEqual(refused("lib/page/a.ts", sources), []);
});

Deno.test("an exception for another program's text covers only its own pattern", () => {
  const own = 'error.message.includes("given up")';
  assert.deepEqual(refused("lib/serf/agent.ts", ["error.message.includes(SPREADING)", own]), [own]);
});

Deno.test("each exception for another program's text is still in the source", () => {
  const stale = Object.values(OTHER_TEXTS).flatMap(Object.entries).flatMap(([path, patterns]) => {
    const source = Deno.readTextFileSync(`${ROOT}/lib/${path}`);
    return patterns.filter((pattern: string) => !source.includes(pattern));
  });
  assert.deepEqual(stale, []);
});
