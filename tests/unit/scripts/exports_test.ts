// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { findDeadExports } from "../../../scripts/check/exports.ts";
import { startCompiler } from "../../../scripts/check/compiler.ts";

function deadIn(sources: Readonly<Record<string, string>>): readonly string[] {
  using compiler = startCompiler();
  const files = Object.entries(sources).map(([path, text]) =>
    compiler.createSourceFile(path, text).sourceFile
  );
  return findDeadExports(files, "").map(({ text }) => text);
}

Deno.test("exports that no other file imports are found", () => {
  const used = "export const a = 1; export function b() {} export class C {} export default 2;";
  assert.deepEqual(deadIn({ "/x/used.ts": used }), ["a", "b", "C"]);
  assert.deepEqual(deadIn({ "/x/used.ts": used, "/y.ts": 'import { a as other, b } from "./x/used.ts";' }), [
    "C",
  ]);
  assert.deepEqual(deadIn({ "/x/used.ts": used, "/x/z.ts": 'const { a } = await import("./used.ts");' }), [
    "b",
    "C",
  ]);
  assert.deepEqual(deadIn({ "/x/used.ts": used, "/z/used.ts": 'import { a } from "./used.ts";' }), [
    "a",
    "b",
    "C",
  ]);
});

Deno.test("exports of lib that only tests use are found", () => {
  const test = { "/tests/a_test.ts": 'import { a } from "../lib/a.ts";' };
  assert.deepEqual(deadIn({ ...test, "/lib/a.ts": "export const a = 1;" }), ["a"]);
  assert.deepEqual(deadIn({ ...test, "/lib/a.ts": "export const a = 1; print(a);" }), []);
  const other = { "/lib/b.ts": 'import { a } from "./a.ts";' };
  assert.deepEqual(deadIn({ ...test, ...other, "/lib/a.ts": "export const a = 1;" }), []);
});

Deno.test("a name that is passed on has to be imported as well", () => {
  const sources = { "/a.ts": "export const a = 1;", "/mod.ts": 'export { a } from "./a.ts";' };
  assert.deepEqual(deadIn(sources), ["a"]);
  assert.deepEqual(deadIn({ ...sources, "/b.ts": 'import { a } from "./mod.ts";' }), []);
});

Deno.test("types may be exported for what else their file exports", () => {
  const options = "export interface Options { size: number }";
  assert.deepEqual(deadIn({ "/a.ts": `${options} function make(o: Options) {}` }), ["Options"]);
  const sources = {
    "/a.ts": `${options} export function make(o: Options) {}`,
    "/b.ts": 'import { make } from "./a.ts";',
  };
  assert.deepEqual(deadIn(sources), []);
});

Deno.test("a command uses the function run of the module that it loads", () => {
  const list = 'const command = { load: () => import("./a.ts") };';
  assert.deepEqual(deadIn({ "/a.ts": "export function run() {} export const b = 1;", "/list.ts": list }), [
    "b",
  ]);
});
