// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path";
import * as ts from "typescript/ast";

/** A file that another one imports. */
export interface Import {
  /** The absolute path. */
  readonly path: string;
  /** The imported names, or undefined if the whole module is imported. */
  readonly names: readonly string[] | undefined;
}

/** Finds the project's files that a file imports, including types and modules that are loaded later. */
export function importsOf(file: ts.SourceFile): readonly Import[] {
  const imports: Import[] = [];
  const add = (specifier: ts.Node | undefined, names?: readonly string[]) => {
    if (
      specifier === undefined || !ts.isStringLiteralLikeNode(specifier) || !specifier.text.startsWith(".")
    ) {
      return;
    }
    imports.push({ path: resolve(dirname(file.fileName), specifier.text), names });
  };
  const visit = (node: ts.Node): void => {
    if (ts.isImportDeclaration(node)) add(node.moduleSpecifier, namesOf(node.importClause));
    else if (ts.isExportDeclaration(node)) add(node.moduleSpecifier);
    else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) add(node.argument.literal);
    else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add(node.arguments[0]);
    }
    node.forEachChild(visit);
  };
  visit(file);
  return imports;
}

function namesOf(clause: ts.ImportClause | undefined): readonly string[] | undefined {
  const bindings = clause?.namedBindings;
  if (bindings === undefined) return [];
  if (ts.isNamespaceImport(bindings)) return undefined;
  return bindings.elements.map(({ name, propertyName }) => (propertyName ?? name).text);
}
