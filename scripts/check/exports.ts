// SPDX-License-Identifier: GPL-2.0-or-later
import * as ts from "typescript/ast";
import { importsOf } from "./imports.ts";

/**
 * Finds the exported names that no other file imports. Types and classes may also be there for another export
 * of their file, such as the options of a class.
 *
 * Tests may import from lib/ what its own file uses as well. What only tests use does not belong there.
 *
 * If a file imports a whole module, all words in the file count as imported. Default exports are not checked,
 * because scripts/bench.ts loads them by the names of their files.
 * @param root the directory of the project
 */
export function findDeadExports(files: readonly ts.SourceFile[], root: string): readonly ts.Identifier[] {
  const imported = new Map<string, Set<string>>(), tested = new Map<string, Set<string>>();
  for (const file of files) {
    // The CLI calls `run` in the module that a command loads.
    const words = [...wordsOf(file.text), ...file.text.includes("load: () => import(") ? ["run"] : []];
    const isTest = file.fileName.startsWith(`${root}/tests/`);
    for (const { path, names } of importsOf(file)) {
      const users = isTest && path.startsWith(`${root}/lib/`) ? tested : imported;
      users.set(path, new Set([...users.get(path) ?? [], ...names ?? words]));
    }
  }
  return files.flatMap((file) => {
    const isUsed = (name: ts.Identifier) =>
      imported.get(file.fileName)?.has(name.text) ||
      tested.get(file.fileName)?.has(name.text) && isUsedIn(file, name);
    const exported = file.statements.filter((statement) => exportedNames(statement).length > 0);
    return exported.flatMap((statement) => {
      const others = exported.filter((other) => other !== statement);
      const isPartOfOthers = ({ text }: ts.Identifier) =>
        isType(statement) && others.some((other) => wordsOf(other.getText(file)).has(text));
      return exportedNames(statement).filter((name) => !isUsed(name) && !isPartOfOthers(name));
    });
  });
}

/** Whether a file uses what it declares with this name. */
function isUsedIn(node: ts.Node, name: ts.Identifier): boolean {
  if (ts.isIdentifier(node)) return node !== name && node.text === name.text;
  return node.forEachChild((child) => isUsedIn(child, name)) ?? false;
}

function wordsOf(text: string): ReadonlySet<string> {
  return new Set(text.match(/[\w$]+/g));
}

function isType(statement: ts.Statement): boolean {
  return ts.isInterfaceDeclaration(statement) || ts.isTypeAliasDeclaration(statement) ||
    ts.isClassDeclaration(statement);
}

function exportedNames(statement: ts.Statement): readonly ts.Identifier[] {
  if (ts.isExportDeclaration(statement)) {
    const { exportClause } = statement;
    const elements = exportClause && ts.isNamedExports(exportClause) ? exportClause.elements : [];
    return elements.map(({ name }) => name).filter(ts.isIdentifier);
  }
  const modifiers = statement.getModifiers() ?? [];
  const has = (kind: ts.SyntaxKind) => modifiers.some((modifier) => modifier.kind === kind);
  if (!has(ts.SyntaxKind.ExportKeyword) || has(ts.SyntaxKind.DefaultKeyword)) return [];
  const declarations: readonly (ts.Node & { readonly name?: ts.Node })[] = ts.isVariableStatement(statement)
    ? statement.declarationList.declarations
    : [statement];
  return declarations.flatMap(({ name }) => name && ts.isIdentifier(name) ? name : []);
}
