// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Finds decisions that depend on the wording of a message. Rewording one must never change what virtxd does,
 * so code asks for an error's code, or for a message's (lib/model/message_codes.ts).
 */
import * as ts from "typescript/ast";
import { OTHER_TEXTS, PLAIN_TEXTS } from "./prose_exceptions.ts";

export const READS_PROSE =
  "this depends on a message's wording; use a code (model/message_codes.ts), or, if another program wrote " +
  "the text, list it in scripts/check/prose_exceptions.ts";

/** The methods that search a text, and those that apply a pattern to one. */
const SEARCHES = /^(includes|startsWith|endsWith|match|matchAll|search|indexOf|lastIndexOf)$/;
const MATCHES = /^(test|exec)$/;
const EQUALITIES: readonly ts.SyntaxKind[] = [
  ts.SyntaxKind.EqualsEqualsEqualsToken,
  ts.SyntaxKind.ExclamationEqualsEqualsToken,
];

const NAME = "(?:message|reason|detail|why|failure|remedy|warning|refusal|problem|error)";
/** The source of an expression that is a message, by the names that this project gives them. */
const MESSAGE = new RegExp(
  `(?:\\b${NAME}(?:\\??\\.text)?(?: \\?\\? "")?|\\bString\\(${NAME}\\)|` +
    `\\b(?:errorMessage|errorDetail|messageOf|messageAt|reasonOf)\\(.*\\)(?:\\.text)?)(?:\\.toLowerCase\\(\\))?$`,
  "s",
);
/** The same for the output of a program, a file's content, and the words of a command. */
const OUTPUT = /\b(stdout|stderr|errors|line|log|xml|unit|ruleset|tables|words|args|codes)$/;
const CONSTANT = /^[A-Z][A-Z_\d]+$/;
/** Whatever the text is called, two words in a row are prose. */
const WORDS = /(?<![\\\w])[A-Za-z][a-z]+:? [a-z]{2,}\b/;
const FLAG = /(?<![\w-])--[a-z]/;
const WEB = /^lib\/(page|features\/[^/]+\/web)\//;

/** A place that looks for a fixed pattern in a text. */
interface Search {
  readonly text: ts.Node;
  readonly pattern: ts.Node;
  readonly kind: "equality" | "search" | "match";
}

/** @param path of the file, relative to the project */
export function proseDecisions(file: ts.SourceFile, path: string): readonly ts.Node[] {
  if (PLAIN_TEXTS.includes(path)) return [];
  const sourceOf = (node: ts.Node): string => file.text.slice(node.getStart(file), node.end);
  const constants = constantsOf(file);
  const excused = Object.values(OTHER_TEXTS).flatMap((places) => places[path.replace(/^lib\//, "")] ?? []);
  const readsProse = ({ text, pattern, kind }: Search): boolean => {
    const spelled = sourceOf(pattern);
    if (excused.some((part) => spelled.includes(part))) return false;
    const value = kind === "equality" ? pattern : constants.get(spelled) ?? pattern;
    const wording = isLiteral(value) ? sourceOf(value).replaceAll(/\$\{[^}]*\}/g, "_") : "";
    const subject = sourceOf(text);
    const isMessage = MESSAGE.test(subject);
    // A reason may also be one of a few keywords, or a constant that its writer uses too.
    if (kind === "equality") return isMessage && WORDS.test(wording);
    if (isMessage) return kind === "match" || /[a-z]/i.test(wording) || CONSTANT.test(spelled);
    if (OUTPUT.test(subject)) return false;
    return WORDS.test(wording) || WEB.test(path) && FLAG.test(wording);
  };
  const found: ts.Node[] = [];
  const visit = (node: ts.Node): void => {
    const search = searchAt(node);
    if (search !== undefined && readsProse(search)) found.push(node);
    node.forEachChild(visit);
  };
  visit(file);
  return found;
}

function searchAt(node: ts.Node): Search | undefined {
  if (ts.isBinaryExpression(node) && EQUALITIES.includes(node.operatorToken.kind)) {
    return { kind: "equality", text: node.left, pattern: node.right };
  }
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return undefined;
  const { expression: receiver, name } = node.expression;
  const [argument] = node.arguments;
  if (argument === undefined) return undefined;
  if (SEARCHES.test(name.text)) return { kind: "search", text: receiver, pattern: argument };
  return MATCHES.test(name.text) ? { kind: "match", text: argument, pattern: receiver } : undefined;
}

function isLiteral(node: ts.Node): boolean {
  return ts.isStringLiteralLikeNode(node) || ts.isTemplateExpression(node) ||
    node.kind === ts.SyntaxKind.RegularExpressionLiteral;
}

/** The values of the file's top-level variables, by name. */
function constantsOf(file: ts.SourceFile): ReadonlyMap<string, ts.Node> {
  const declarations = file.statements.filter(ts.isVariableStatement)
    .flatMap(({ declarationList }) => [...declarationList.declarations]);
  return new Map(
    declarations.flatMap(({ name, initializer }) =>
      ts.isIdentifier(name) && initializer ? [[name.text, initializer] as const] : []
    ),
  );
}
