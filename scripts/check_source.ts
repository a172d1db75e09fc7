// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Part of `deno task check`: finds type errors, floating promises, exports that nobody imports, files without
 * licence, and comments that are too wide. Deno's linter looks at single files without types, so this uses
 * TypeScript's compiler. It stands in for `deno check`, which would compute all types a second time.
 *
 * tests/fixtures/promises.ts contains one promise of each kind that must be found. If one is not found, types
 * are missing and the check is useless, so it fails.
 */
import { fileURLToPath } from "node:url";
import ts from "typescript";
import config from "../deno.json" with { type: "json" };
import { findDeadExports } from "./check/exports.ts";
import { loadProgram } from "./check/program.ts";
import { type Finding, findPromises, KINDS } from "./check/promises.ts";
import { layOutTypes } from "./check/types.ts";
import { print } from "./progress.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");
const FIXTURE = "tests/fixtures/promises.ts";
/** Marks the lines of the fixture on which something must be found. */
const MARK = "// must be found";
/** The first line of each source file, or the second one after the name of an interpreter. */
const LICENCE = /^(#!.*\n)?(\/\/|#) SPDX-License-Identifier: GPL-2\.0-or-later\n/;
/** The width of `deno fmt`, which leaves comments as they are. */
const WIDTH = config.fmt.lineWidth;
const COMMENT = /^\s*(\/\/|\/\*|\*)/;

function lineOf(file: ts.SourceFile, node: ts.Node): number {
  return file.getLineAndCharacterOfPosition(node.getStart(file)).line + 1;
}

function describe({ file, start = 0, code, messageText }: ts.Diagnostic): string {
  const message = `TS${code} ${ts.flattenDiagnosticMessageText(messageText, "\n")}`;
  if (file === undefined) return message;
  return `${file.fileName.slice(ROOT.length + 1)}:${
    file.getLineAndCharacterOfPosition(start).line + 1
  }: ${message}`;
}

/** Returns the problems of the check itself: kinds that it misses or does not cover. */
function tryFixture(file: ts.SourceFile, findings: readonly Finding[]): string[] {
  const found = new Set(findings.map(({ node }) => lineOf(file, node)));
  return file.text.split("\n").flatMap((text, index) => {
    const [line, wanted] = [index + 1, text.endsWith(MARK)];
    if (wanted === found.has(line)) return [];
    return `${FIXTURE}:${line}: ${wanted ? "is not found; do types resolve?" : "is found, but is sound"}`;
  });
}

const types = await layOutTypes(ROOT);
const programs = [false, true].map((isPage) => loadProgram(ROOT, types, { isPage }));
const checked = programs.flatMap(({ checker, files }) => files.map((file) => ({ file, checker })));
const files = checked.map(({ file }) => file);
const faults = ts.sortAndDeduplicateDiagnostics(programs.flatMap(({ errors }) => errors)).map(describe);
// Tests may start something and await it later: if it fails in the meantime, the test fails.
faults.push(...checked.flatMap(({ file, checker }) => {
  const path = file.fileName.slice(ROOT.length + 1);
  const findings = findPromises(file, checker);
  if (path === FIXTURE) return tryFixture(file, findings);
  return findings.filter(({ kind }) => kind !== "late" || !path.startsWith("tests/"))
    .map((finding) => `${path}:${lineOf(file, finding.node)}: ${KINDS[finding.kind]}`);
}));
for (const name of findDeadExports(files, ROOT)) {
  const file = name.getSourceFile();
  const path = file.fileName.slice(ROOT.length + 1);
  if (path === FIXTURE || path.endsWith(".gen.ts")) continue;
  faults.push(`${path}:${lineOf(file, name)}: nobody imports ${name.text}`);
}
for (const path of ts.sys.readDirectory(ROOT, [".ts", ".tsx", ".sh", ".c"], ["dist", ".lab"])) {
  if (LICENCE.test(await Deno.readTextFile(path))) continue;
  faults.push(`${path.slice(ROOT.length + 1)}: begins without its licence, as other files do`);
}
for (const { fileName, text } of files) {
  for (const [index, line] of text.split("\n").entries()) {
    if (line.length <= WIDTH || !COMMENT.test(line)) continue;
    faults.push(
      `${fileName.slice(ROOT.length + 1)}:${index + 1}: the comment is wider than ${WIDTH} columns`,
    );
  }
}
if (!files.some(({ fileName }) => fileName === `${ROOT}/${FIXTURE}`)) faults.push(`${FIXTURE} is missing`);
for (const fault of faults) print(`${fault}\n`);
if (faults.length > 0) Deno.exit(1);
