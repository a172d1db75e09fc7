// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path";
import ts from "typescript";
import config from "../../deno.json" with { type: "json" };
import pageConfig from "../../lib/page/deno.json" with { type: "json" };
import type { Types } from "./types.ts";

/** The code for browsers, which has their types instead of Deno's. */
const PAGE = /^lib\/(page|features\/[^/]+\/web)\//;

/** A program of TypeScript's compiler, and the project's files in it. */
export interface Program {
  readonly checker: ts.TypeChecker;
  readonly files: readonly ts.SourceFile[];
  /** What `deno check` would report. Code that the page shares with the rest is checked in both programs. */
  readonly errors: readonly ts.Diagnostic[];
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

const SOURCES = ["lib", "scripts", "tests"];

/**
 * Loads and checks the source below the root, like `deno check`: either the page, or all the rest.
 * @throws Error if Deno would refuse an import, or if one has no types: everything from it would be `any`
 */
export function loadProgram(root: string, types: Types, { isPage = false } = {}): Program {
  const options = compilerOptions(types, isPage);
  const isOurs = (path: string) => path.startsWith(`${root}/`);
  const host = ts.createCompilerHost(options);
  // As in tsc: most documentation comments have no effect on types.
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
  const cache = ts.createModuleResolutionCache(types.directory, (path) => path, options);
  const unresolved: string[] = [];
  host.resolveModuleNameLiterals = (names, importer, _reference, _options, file) =>
    names.map(({ text: name, parent }) => {
      // Deno's way to name the types of a package that has none.
      const comment = parent && parent.pos >= 0 ? file.text.slice(parent.pos, parent.end) : "";
      const text = /^\/\/ @ts-types="(.+)"$/m.exec(comment)?.[1] ?? name;
      const from = isOurs(importer) && !text.startsWith(".") ? `${types.directory}/import.ts` : importer;
      const found = ts.resolveModuleName(text, from, options, host, cache);
      const fault = isOurs(importer) && importFault(text, parent, importer, found.resolvedModule);
      if (fault) unresolved.push(`${importer.slice(root.length + 1)}: ${fault}`);
      return found;
    });
  const belongs = (path: string) => isOurs(path) && PAGE.test(path.slice(root.length + 1)) === isPage;
  const ours = SOURCES.flatMap((directory) => ts.sys.readDirectory(`${root}/${directory}`, [".ts", ".tsx"]));
  const rootNames = [...isPage ? [] : [types.deno, `${root}/main.ts`], ...ours.filter(belongs)];
  const program = ts.createProgram({ rootNames, options, host });
  if (unresolved.length > 0) throw new Error(unresolved.join("\n"));
  // Not the packages' files, which `deno check` leaves alone too.
  const sources = program.getSourceFiles().filter(({ fileName }) => isOurs(fileName));
  return {
    errors: [
      ...program.getOptionsDiagnostics(),
      ...sources.flatMap((file) => program.getSyntacticDiagnostics(file)),
      ...sources.flatMap((file) => program.getSemanticDiagnostics(file)),
    ],
    checker: program.getTypeChecker(),
    files: sources.filter(({ fileName }) => belongs(fileName) && /\.tsx?$/.test(fileName)),
  };
}

function compilerOptions(types: Types, isPage: boolean): ts.CompilerOptions {
  const { options, errors } = ts.convertCompilerOptionsFromJson({
    ...DENO_OPTIONS,
    ...config.compilerOptions,
    ...isPage && pageConfig.compilerOptions,
    types: isPage ? [] : ["node"],
    typeRoots: ["node_modules/@types"],
  }, types.directory);
  if (errors[0] !== undefined) throw new Error(ts.flattenDiagnosticMessageText(errors[0].messageText, "\n"));
  return options;
}

/** Says what is wrong with an import. Unlike TypeScript, Deno guesses neither file names nor file types. */
function importFault(
  specifier: string,
  statement: ts.Node | undefined,
  importer: string,
  found: ts.ResolvedModule | undefined,
): string | undefined {
  if (specifier.startsWith("node:")) return undefined;
  if (found === undefined) return `no types for "${specifier}"`;
  if (specifier.startsWith(".") && found.resolvedFileName !== resolve(dirname(importer), specifier)) {
    return `"${specifier}" is not the full name of a file`;
  }
  const lacksAttributes = statement !== undefined && ts.isImportDeclaration(statement) &&
    !statement.attributes;
  return specifier.endsWith(".json") && lacksAttributes
    ? `"${specifier}" needs with { type: "json" }`
    : undefined;
}
