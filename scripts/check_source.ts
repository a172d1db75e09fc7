// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Part of `deno task check`: finds type errors, floating promises, messages without their fields,
 * decisions by a message's wording, exports that nobody imports, files without licence, comments that are too
 * wide, and new names with home-made words.
 * Deno's linter looks at single files without types, so this uses TypeScript's compiler. It stands in for
 * `deno check`, which would compute all types a second time.
 *
 * tests/fixtures/promises.ts contains one promise of each kind that must be found. If one is not found, types
 * are missing and the check is useless, so it fails.
 */
import type * as ts from "typescript/ast";
import config from "../deno.json" with { type: "json" };
import { findDeadExports } from "./check/exports.ts";
import { startCompiler } from "./check/compiler.ts";
import { COMPARED, FLATTENED, FlattenedMessages, UNDECLARED, undeclaredMessages } from "./check/messages.ts";
import { loadPrograms } from "./check/program.ts";
import { type Finding, findPromises, KINDS, PromiseTypes } from "./check/promises.ts";
import { layOutTypes } from "./check/types.ts";
import { findUnusualNames } from "./check/words.ts";
import { ROOT } from "./paths.ts";
import { print } from "./progress.ts";
import { readSourceTree } from "./test/source_tree.ts";
import { proseDecisions, READS_PROSE } from "./check/prose.ts";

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
const tree = readSourceTree(ROOT);
using compiler = startCompiler();
const programs = loadPrograms(compiler, tree, types);
const checked = programs.flatMap(({ checker, files }) => {
  const promiseTypes = new PromiseTypes(compiler, checker);
  return files.map((file) => ({ file, promiseTypes }));
});
const files = checked.map(({ file }) => file);
const faults = [...new Set(programs.flatMap(({ errors }) => errors))];
// Tests may start something and await it later: if it fails in the meantime, the test fails.
faults.push(...checked.flatMap(({ file, promiseTypes }) => {
  const path = file.fileName.slice(ROOT.length + 1);
  const findings = findPromises(file, promiseTypes);
  if (path === FIXTURE) return tryFixture(file, findings);
  return findings.filter(({ kind }) => kind !== "late" || !path.startsWith("tests/"))
    .map((finding) => `${path}:${lineOf(file, finding.node)}: ${KINDS[finding.kind]}`);
}));
for (const { checker, files } of programs) {
  const flattened = new FlattenedMessages(checker);
  for (const file of files) {
    const path = file.fileName.slice(ROOT.length + 1);
    if (!path.startsWith("lib/")) continue;
    faults.push(...flattened.in(file).map((node) => `${path}:${lineOf(file, node)}: ${FLATTENED}`));
    faults.push(...flattened.comparedIn(file).map((node) => `${path}:${lineOf(file, node)}: ${COMPARED}`));
    faults.push(...proseDecisions(file, path).map((node) => `${path}:${lineOf(file, node)}: ${READS_PROSE}`));
    faults.push(
      ...undeclaredMessages(file, path).map((node) => `${path}:${lineOf(file, node)}: ${UNDECLARED}`),
    );
  }
}
for (const name of findDeadExports(files, ROOT)) {
  const file = name.getSourceFile();
  const path = file.fileName.slice(ROOT.length + 1);
  if (path === FIXTURE || path.endsWith(".gen.ts")) continue;
  faults.push(`${path}:${lineOf(file, name)}: nobody imports ${name.text}`);
}
for (const [path, text] of tree) {
  if (!/\.(tsx?|sh|c)$/.test(path) || LICENCE.test(text)) continue;
  faults.push(`${path}: begins without its licence, as other files do`);
}
for (const { fileName, text } of files) {
  for (const [index, line] of text.split("\n").entries()) {
    if (line.length <= WIDTH || !COMMENT.test(line)) continue;
    faults.push(
      `${fileName.slice(ROOT.length + 1)}:${index + 1}: the comment is wider than ${WIDTH} columns`,
    );
  }
}
faults.push(...await findUnusualNames(ROOT));
if (!files.some(({ fileName }) => fileName === `${ROOT}/${FIXTURE}`)) faults.push(`${FIXTURE} is missing`);
for (const fault of faults) print(`${fault}\n`);
if (faults.length > 0) Deno.exitCode = 1;
