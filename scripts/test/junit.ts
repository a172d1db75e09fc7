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

/** Steps are reported as tests named "test > step". */
function isStep(name: string, isTest: (name: string) => boolean): boolean {
  const parts = name.split(" &gt; ");
  return parts.some((_, count) => count > 0 && isTest(parts.slice(0, count).join(" &gt; ")));
}
