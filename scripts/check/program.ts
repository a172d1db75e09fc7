// SPDX-License-Identifier: GPL-2.0-or-later
import ts from "typescript";
import type { Types } from "./types.ts";

/** The code for browsers, which has their types instead of Deno's. */
const PAGE = "lib/page";

/** A program of TypeScript's compiler, and the project's files in it. */
export interface Program {
  readonly checker: ts.TypeChecker;
  readonly files: readonly ts.SourceFile[];
}

const SOURCES = ["lib", "scripts", "tests"];

/**
 * Loads the source below the root with types, like `deno check`: either the page, or all the rest.
 * @throws Error if an import has no types, because everything from it would be `any`
 */
export function loadProgram(root: string, types: Types, { isPage = false } = {}): Program {
  const options: ts.CompilerOptions = {
    strict: true,
    noUncheckedIndexedAccess: true,
    exactOptionalPropertyTypes: true,
    target: ts.ScriptTarget.ESNext,
    lib: ["lib.esnext.d.ts", ...isPage ? ["lib.dom.d.ts"] : []],
    jsx: ts.JsxEmit.ReactJSX,
    jsxImportSource: "preact",
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    moduleDetection: ts.ModuleDetectionKind.Force,
    allowImportingTsExtensions: true,
    resolveJsonModule: true,
    skipLibCheck: true,
    noEmit: true,
    types: isPage ? [] : ["node"],
    typeRoots: [`${types.directory}/node_modules/@types`],
  };
  const isOurs = (path: string) => path.startsWith(`${root}/`);
  const host = ts.createCompilerHost(options);
  const cache = ts.createModuleResolutionCache(types.directory, (path) => path, options);
  const unresolved: string[] = [];
  host.resolveModuleNameLiterals = (names, importer, _reference, _options, file) =>
    names.map(({ text: name, parent }) => {
      // Deno's way to name the types of a package that has none.
      const comment = parent && parent.pos >= 0 ? file.text.slice(parent.pos, parent.end) : "";
      const text = /^\/\/ @ts-types="(.+)"$/m.exec(comment)?.[1] ?? name;
      const from = isOurs(importer) && !text.startsWith(".") ? `${types.directory}/import.ts` : importer;
      const found = ts.resolveModuleName(text, from, options, host, cache);
      if (found.resolvedModule === undefined && isOurs(importer) && !text.startsWith("node:")) {
        unresolved.push(`${importer.slice(root.length + 1)}: no types for "${text}"`);
      }
      return found;
    });
  const belongs = (path: string) => isOurs(path) && path.startsWith(`${root}/${PAGE}/`) === isPage;
  const ours = SOURCES.flatMap((directory) => ts.sys.readDirectory(`${root}/${directory}`, [".ts", ".tsx"]));
  const rootNames = [...isPage ? [] : [types.deno, `${root}/main.ts`], ...ours.filter(belongs)];
  const program = ts.createProgram({ rootNames, options, host });
  if (unresolved.length > 0) throw new Error(unresolved.join("\n"));
  return {
    checker: program.getTypeChecker(),
    files: program.getSourceFiles().filter(({ fileName }) => belongs(fileName) && /\.tsx?$/.test(fileName)),
  };
}
