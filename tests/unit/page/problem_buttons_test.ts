// SPDX-License-Identifier: GPL-2.0-or-later
/** A browser test ends each problem by its button, unless a reason stands here. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { PROBLEM_CODES, type ProblemCode } from "../../../lib/model/problem_codes.ts";
import { withProseCommands } from "../../support/prose_commands.ts";
import { suggestionsIn } from "../../../lib/model/remedies/suggestions.ts";
import { ROOT } from "../../../scripts/paths.ts";

/** By the reason why no browser test presses their button. */
const NOT_PRESSED: Readonly<Record<string, readonly ProblemCode[]>> = {
  "it needs a host with KVM, or an upgrade of QEMU": ["vm_emulated", "vm_exposed"],
  "a lab's hosts share their CPUs, so the load would be that of all other tests": ["host_cpu_busy"],
  "it takes days of history, or years": ["ca_expiring", "pool_filling"],
  "it needs Ceph, or S3 with Object Lock, which no lab with a browser has": [
    "backup_lock_failed",
    "disk_evicted",
    "disk_unfenced",
  ],
};

/** These buttons only lead to a screen. */
const ONLY_SHOWS = / (get|list|status|--status|diagnose)$/;
/** How many lines around a code may belong to its report. */
const REPORT_LINES = 6;

const CODES = Object.keys(PROBLEM_CODES) as ProblemCode[];

function sourcesOf(pattern: string): string[] {
  return globSync(pattern, { cwd: ROOT }).filter((path) => !/problem_codes|\.gen\./.test(path))
    .map((path) => Deno.readTextFileSync(`${ROOT}/${path}`));
}

/** By the default remedy, by that on a single server, or by a command beside a report of the code. */
function codesWithButton(): ReadonlySet<string> {
  const mends = (suggestions: ReturnType<typeof suggestionsIn>) =>
    suggestions.some(({ action, isRemote }) => !isRemote && !ONLY_SHOWS.test(action));
  const found = new Set<string>(CODES.filter((code) => mends(suggestionsIn(PROBLEM_CODES[code][2]))));
  for (const lines of sourcesOf("lib/**/*.ts").map((text) => text.split("\n"))) {
    for (const [at, line] of lines.entries()) {
      const [, reported, replaced] = /\bcode(?::| =) "(\w+)"|^ {2}(\w+): msg`/.exec(line) ?? [];
      const code = reported ?? replaced ?? "";
      if (!Object.hasOwn(PROBLEM_CODES, code)) continue;
      const near = reported ? lines.slice(Math.max(0, at - REPORT_LINES), at + REPORT_LINES).join(" ") : line;
      const commands = near.match(/(?<=\[)virtx [^\]$]+/g) ?? [];
      if (mends(commands.flatMap((command) => suggestionsIn(withProseCommands(command))))) found.add(code);
    }
  }
  return found;
}

Deno.test("each problem with a button has a test that calls ProblemButtons.mends, or a reason", () => {
  const pressed = new Set(
    sourcesOf("tests/{lab,long}/**/*_test.ts")
      .flatMap((text) => Array.from(text.matchAll(/\.mends\(\s*"(\w+)"/g), ([, code]) => code)),
  );
  const excused = new Set<string>(Object.values(NOT_PRESSED).flat());
  const withButton = codesWithButton();
  assert.deepEqual(
    [...withButton.difference(pressed).difference(excused)],
    [],
    "neither pressed nor excused",
  );
  assert.deepEqual([...excused.intersection(pressed)], [], "pressed, so it needs no reason");
  assert.deepEqual([...excused.difference(withButton)], [], "it has no button");
});
