// SPDX-License-Identifier: GPL-2.0-or-later
import { readCounts, resultsByFile, skippedTests } from "./junit.ts";
import { NOTHING_RUN, type Outcome } from "./outcome.ts";
import type { Part } from "./parts.ts";
import { denoCommand, type Invocation, testCommand } from "./repeat.ts";
import type { PartRun } from "./run_part.ts";
import { failuresIn, onlyWaited } from "./transcript.ts";

/** Reads from a part's run what passed, what failed, and how to repeat that. A failed step is one failure. */
export function outcomeOf(part: Part, run: Omit<PartRun, "usage">, invocation: Invocation): Outcome {
  const { success, output, junit } = run;
  const isReported = junit.includes("</testsuites>");
  const counts = isReported ? { ...readCounts(junit), skipped: skippedTests(junit) } : NOTHING_RUN;
  if (success && (isReported || part.command)) return { ...counts, failures: [] };
  const report = failuresIn(output);
  // In a shared process, a seed in the output may be that of another file.
  const seed = / with --seed (\d+)$/m.exec(part.files.length === 1 ? output : report)?.[1];
  return {
    ...counts,
    // What is no test can fail as well: a file that cannot be loaded, a leak found at the end.
    failed: Math.max(1, counts.failed),
    failures: [`== ${part.name}\n${report}\n`],
    repeat: [
      part.command
        ? denoCommand(part.command, invocation)
        : testCommand(failedFiles(part, junit, report), invocation, seed, part.stack),
    ],
    onlyWaited: !part.command && onlyWaited(output),
  };
}

/** The files of the failed tests. Failing that, those in the stack traces, or all files of the part. */
function failedFiles({ files }: Part, junit: string, report: string): readonly string[] {
  const failed = [...resultsByFile(junit)].filter(([, { hasFailed }]) => hasFailed).map(([file]) => file);
  if (failed.length > 0 && failed.every((file) => files.includes(file))) return failed;
  const named = files.filter((file) => report.includes(file));
  return named.length > 0 ? named : files;
}
