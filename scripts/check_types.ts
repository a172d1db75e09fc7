// SPDX-License-Identifier: GPL-2.0-or-later
/** `check_types.ts [FILE…]`: checks the types of these files and their imports, or of the whole project. */
import { startCompiler } from "./check/compiler.ts";
import { loadPrograms } from "./check/program.ts";
import { layOutTypes } from "./check/types.ts";
import { ROOT } from "./paths.ts";
import { print } from "./progress.ts";
import { readSourceTree } from "./test/source_tree.ts";

const types = await layOutTypes(ROOT);
using compiler = startCompiler();
const programs = loadPrograms(
  compiler,
  readSourceTree(ROOT),
  types,
  Deno.args.length > 0 ? Deno.args : undefined,
);
const errors = new Set(programs.flatMap(({ errors }) => errors));
for (const error of errors) print(`${error}\n`);
if (errors.size > 0) Deno.exitCode = 1;
