// SPDX-License-Identifier: GPL-2.0-or-later
/** The result of a run of `deno test`. Ignored tests are not counted. */
export interface TestCounts {
  readonly passed: number;
  readonly failed: number;
}

/** A test case with its outcome: a nested element, or none if it passed. */
const TEST_CASE = /<testcase name="([^"]*)"[^>]*>\s*(?:<(failure|error|skipped)\b)?/g;

/** Counts the tests in a report of `deno test --junit-path`. A test with steps counts as one. */
export function readCounts(junit: string): TestCounts {
  if (!junit.includes("</testsuites>")) throw new Error("This is no JUnit report");
  const cases = Array.from(junit.matchAll(TEST_CASE), ([, name = "", outcome]) => ({ name, outcome }));
  // Files are not compared: a step is reported in the file that calls t.step, which may be a helper.
  const names = new Set(cases.map(({ name }) => name));
  const tests = cases.filter(({ name }) => !isStep(name, (other) => names.has(other)));
  const skipped = tests.filter(({ outcome }) => outcome === "skipped").length;
  const failed = tests.filter(({ outcome }) => outcome !== undefined).length - skipped;
  return { passed: tests.length - failed - skipped, failed };
}

/** The names of the ignored tests and steps in such a report. */
export function skippedTests(junit: string): readonly string[] {
  return [...junit.matchAll(TEST_CASE)].filter(([, , outcome]) => outcome === "skipped")
    .map(([, name = ""]) => name.replaceAll("&gt;", ">").replaceAll("&apos;", "'"));
}

/** What such a report says of one file, or of a helper that declares tests for others. */
export interface FileResult {
  readonly seconds: number;
  readonly hasFailed: boolean;
}

/** The results by file, relative to the directory in which the tests ran. */
export function resultsByFile(junit: string): ReadonlyMap<string, FileResult> {
  const cases = Array.from(
    junit.matchAll(TEST_CASE),
    ([tag, name = "", outcome]) => ({ tag, name, outcome }),
  );
  const names = new Set(cases.map(({ name }) => name));
  const tests = cases.filter(({ name }) => !isStep(name, (other) => names.has(other)));
  const byFile = Map.groupBy(tests, ({ tag }) => / classname="(?:\.\/)?([^"]*)"/.exec(tag)?.[1] ?? "");
  return new Map([...byFile].map(([file, some]) => [file, {
    seconds: some.reduce((sum, { tag }) => sum + Number(/ time="([\d.]+)"/.exec(tag)?.[1] ?? 0), 0),
    hasFailed: some.some(({ outcome }) => outcome === "failure" || outcome === "error"),
  }]));
}

/** Steps are reported as tests named "test > step". */
function isStep(name: string, isTest: (name: string) => boolean): boolean {
  const parts = name.split(" &gt; ");
  return parts.some((_, count) => count > 0 && isTest(parts.slice(0, count).join(" &gt; ")));
}
