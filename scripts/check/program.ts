// SPDX-License-Identifier: GPL-2.0-or-later
import { isBuiltin } from "node:module";
import { dirname, relative, resolve } from "node:path";
import * as ts from "typescript/ast";
import {
  type API,
  type Checker,
  type Diagnostic,
  flattenDiagnosticMessage,
  type ModuleResolver,
  type RawCompilerOptions,
} from "typescript/sync";
import config from "../../deno.json" with { type: "json" };
import pageConfig from "../../lib/page/deno.json" with { type: "json" };
import { ROOT } from "../paths.ts";
import type { SourceTree } from "../test/source_tree.ts";
import type { Types } from "./types.ts";

/** The code for browsers, which has their types instead of Deno's. */
const PAGE = /^lib\/(page|features\/[^/]+\/web)\//;
/** The sample feature only compiles inside lib/features/, where its test checks it. */
const SOURCE = /^(main|(lib|scripts|tests)\/(?!fixtures\/sample_feature\/).*)\.tsx?$/;

/** A match that is no import does no harm, and an import that is missed is reported as having no types. */
const PACKAGE_IMPORT = /\b(?:from|import)[\s(]+"([\w@][\w@./-]*)"/g;
/** Deno's way to name the types of a package that has none. */
const TYPED_IMPORT = /^\/\/ @ts-types="(.+)"\nimport [^"]*"(.+)"/gm;

/** A program of TypeScript's compiler. */
export interface Program {
  readonly checker: Checker;
  /** The files that were asked for. */
  readonly files: readonly ts.SourceFile[];
  /** What `deno check` would report. Code that the page shares with the rest is checked in both programs. */
  readonly errors: readonly string[];
}

/** What `deno check` assumes unless a deno.json says otherwise. */
const DENO_OPTIONS = {
  strict: true,
  noImplicitOverride: true,
  isolatedModules: true,
  target: "esnext",
  lib: ["esnext"],
  module: "esnext",
  moduleResolution: "bundler",
  moduleDetection: "force",
  allowImportingTsExtensions: true,
  resolveJsonModule: true,
  noEmit: true,
};

/**
 * Loads and checks files and what they import, like `deno check`. Browser code is one program, and the rest
 * another.
 * @param paths relative to the project; all of its source by default
 */
export function loadPrograms(
  compiler: API,
  tree: SourceTree,
  types: Types,
  paths: readonly string[] = [...tree.keys()].filter((path) => SOURCE.test(path)).sort(),
): readonly Program[] {
  return [...Map.groupBy(paths, (path) => PAGE.test(path))].map(([isPage, group]) => {
    const options = compilerOptions(compiler, types, isPage);
    const roots = new Set(group.map((path) => `${ROOT}/${path}`));
    const program = compiler.createProgram([...isPage ? [] : [types.deno], ...roots], options, {
      moduleResolver: packageResolver(compiler, options, tree, types),
    });
    // Not the packages' files, which `deno check` leaves alone too.
    const names = program.getSourceFileNames().filter((name) => tree.has(relative(ROOT, name)));
    const sources = names.flatMap((name) => program.getSourceFile(name) ?? []);
    const diagnostics = [
      ...program.getProgramDiagnostics(),
      ...program.getSyntacticDiagnostics(names),
      ...program.getSemanticDiagnostics(names),
    ];
    return {
      errors: [...sources.flatMap((file) => importFaults(file, tree)), ...diagnostics.map(describe)],
      checker: program.getProject().checker,
      files: sources.filter(({ fileName }) => roots.has(fileName)),
    };
  });
}

function compilerOptions(compiler: API, types: Types, isPage: boolean): RawCompilerOptions {
  const { options, errors } = compiler.parseJsonConfigFileContent(
    {
      files: [types.deno], // or it would search the directory
      compilerOptions: {
        ...DENO_OPTIONS,
        ...config.compilerOptions,
        ...isPage && pageConfig.compilerOptions,
        types: isPage ? [] : ["node"],
        typeRoots: ["node_modules/@types"],
      },
    },
    { configDirectory: types.directory },
  );
  if (errors[0] !== undefined) throw new Error(describe(errors[0]));
  return options;
}

/** Points the project's imports of packages to their types, since it has no node_modules of its own. */
function packageResolver(
  compiler: API,
  options: RawCompilerOptions,
  tree: SourceTree,
  types: Types,
): ModuleResolver {
  using standard = compiler.createModuleResolver(options);
  const packages = new Map<string, string | undefined>();
  const typesOf = (name: string) =>
    packages.getOrInsertComputed(
      name,
      () => standard.resolveModuleName(name, types.directory).resolvedModule?.resolvedFileName,
    );
  const sources = [...tree].filter(([path]) => SOURCE.test(path));
  const directories = Map.groupBy(sources, ([path]) => dirname(`${ROOT}/${path}`));
  const entries = [...directories].flatMap(([containingDirectory, files]) => {
    const text = files.map(([, content]) => content).join("\n");
    const jsx = `${pageConfig.compilerOptions.jsxImportSource}/jsx-runtime`;
    const imports = new Map([[jsx, typesOf(jsx)]]);
    for (const [, name = ""] of text.matchAll(PACKAGE_IMPORT)) imports.set(name, typesOf(name));
    for (const [, file = "", name = ""] of text.matchAll(TYPED_IMPORT)) {
      imports.set(name, resolve(containingDirectory, file));
    }
    return [...imports].map(([moduleName, resolvedFileName]) => ({
      moduleName,
      containingDirectory,
      result: { resolvedFileName },
    }));
  });
  return compiler.createModuleResolver(options, { moduleResolutions: { fallback: "resolve", entries } });
}

/** Finds the imports that only Deno refuses: unlike TypeScript, it guesses neither file names nor types. */
function importFaults(file: ts.SourceFile, tree: SourceTree): readonly string[] {
  return file.imports.filter(ts.isStringLiteralLikeNode).flatMap(({ text, parent }) => {
    const fault = (reason: string) => `${relative(ROOT, file.fileName)}: "${text}" ${reason}`;
    if (isBuiltin(text) && !text.startsWith("node:")) return fault('needs the prefix "node:"');
    if (text.startsWith(".") && !tree.has(relative(ROOT, resolve(dirname(file.fileName), text)))) {
      return fault("is not the full name of a file");
    }
    const lacksAttributes = text.endsWith(".json") && ts.isImportDeclaration(parent) && !parent.attributes;
    return lacksAttributes ? fault('needs with { type: "json" }') : [];
  });
}

function describe(diagnostic: Diagnostic): string {
  const { fileName, startPosition, code } = diagnostic;
  const message = `TS${code} ${flattenDiagnosticMessage(diagnostic, "\n")}`;
  return fileName ? `${relative(ROOT, fileName)}:${(startPosition?.line ?? 0) + 1}: ${message}` : message;
}
