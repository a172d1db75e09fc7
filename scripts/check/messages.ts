// SPDX-License-Identifier: GPL-2.0-or-later
import * as ts from "typescript/ast";
import { type Checker, IndexKind, type Type, TypeFlags } from "typescript/sync";

export const FLATTENED = "this drops the fields of a message; use msg or joined, or say .text";
export const COMPARED = "a Message equals no text and no other Message; compare their texts";

const EQUALITIES: readonly ts.SyntaxKind[] = [
  ts.SyntaxKind.EqualsEqualsEqualsToken,
  ts.SyntaxKind.ExclamationEqualsEqualsToken,
];

/**
 * Finds the messages of lib/model/message.ts that are turned into strings on the quiet, by a plain template,
 * `+` or `join`. They would lose their remedies, and the subjects by which they are hidden from other teams.
 */
export class FlattenedMessages {
  readonly #checker: Checker;
  /** Each question is a round trip to the compiler's process. */
  readonly #hasMessage = new Map<Type, boolean>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  in(file: ts.SourceFile): readonly ts.Node[] {
    const operands: ts.Expression[] = [];
    const visit = (node: ts.Node): void => {
      operands.push(...stringified(node));
      node.forEachChild(visit);
    };
    visit(file);
    if (operands.length === 0) return [];
    const types = this.#checker.getTypeAtLocation(operands);
    return operands.filter((_, at) => this.#mayBeMessage(types[at]));
  }

  /** Finds where a value that may be a Message is compared with a text, or with another such value. */
  comparedIn(file: ts.SourceFile): readonly ts.Node[] {
    const comparisons: ts.BinaryExpression[] = [];
    const visit = (node: ts.Node): void => {
      if (ts.isBinaryExpression(node) && comparesValues(node, file)) comparisons.push(node);
      node.forEachChild(visit);
    };
    visit(file);
    if (comparisons.length === 0) return [];
    const types = this.#checker.getTypeAtLocation(comparisons.flatMap(({ left, right }) => [left, right]));
    return comparisons.filter((_, at) =>
      this.#mayBeMessage(types[2 * at]) || this.#mayBeMessage(types[2 * at + 1])
    );
  }

  #mayBeMessage(type: Type | undefined): boolean {
    if (type === undefined || (type.flags & (TypeFlags.Object | TypeFlags.Union)) === 0) return false;
    return this.#hasMessage.get(type) ?? this.#examine(type);
  }

  #examine(type: Type): boolean {
    this.#hasMessage.set(type, false); // a type may contain itself
    const found = type.isUnionType()
      ? type.getTypes().some((part) => this.#mayBeMessage(part))
      : this.#checker.isArrayLikeType(type)
      ? this.#mayBeMessage(this.#checker.getIndexTypeOfType(type, IndexKind.Number))
      : type.getProperty("commands") !== undefined && type.getProperty("truncated") !== undefined;
    this.#hasMessage.set(type, found);
    return found;
  }
}

/** A test for a missing value does not count. */
function comparesValues({ operatorToken, right }: ts.BinaryExpression, file: ts.SourceFile): boolean {
  return EQUALITIES.includes(operatorToken.kind) &&
    !/^(undefined|null|false|true)$/.test(file.text.slice(right.getStart(file), right.end));
}

/** The operands that a node converts to strings. */
function stringified(node: ts.Node): readonly ts.Expression[] {
  if (ts.isTemplateExpression(node) && !ts.isTaggedTemplateExpression(node.parent)) {
    return node.templateSpans.map(({ expression }) => expression);
  }
  if (ts.isBinaryExpression(node)) {
    const { kind } = node.operatorToken;
    const isSum = kind === ts.SyntaxKind.PlusToken || kind === ts.SyntaxKind.PlusEqualsToken;
    return isSum ? [node.left, node.right] : [];
  }
  return ts.isPropertyAccessExpression(node) && node.name.text === "join" ? [node.expression] : [];
}

export const UNDECLARED = "a private team would not read this message; write it with msg";

/** The code that answers the requests of private teams. */
const FOR_TEAMS = new RegExp(
  "^lib/(vm/(?!foreign)|storage/|placement/|api/(pipeline|batches|routes/(?!cluster))|" +
    "features/(backups|ha|launch|networks|tunnels)/(server|routes))",
);

/** Finds the errors and warnings for teams whose text is a plain literal. It would be hidden from them. */
export function undeclaredMessages(file: ts.SourceFile, path: string): readonly ts.Node[] {
  const found: ts.Node[] = [];
  const visit = (node: ts.Node): void => {
    const message = messageArgument(node, file);
    if (message !== undefined && isPlainText(message)) found.push(message);
    node.forEachChild(visit);
  };
  if (FOR_TEAMS.test(path)) visit(file);
  return found;
}

function messageArgument(node: ts.Node, file: ts.SourceFile): ts.Expression | undefined {
  if (!ts.isNewExpression(node) && !ts.isCallExpression(node)) return undefined;
  const textOf = (part: ts.Node): string => file.text.slice(part.getStart(file), part.end);
  const [first, second] = node.arguments ?? [];
  const callee = textOf(node.expression);
  if (/\bcontrol\??\.warn$/.test(callee)) return first;
  // Nobody is shown the message of a defect.
  const isDefect = first !== undefined && textOf(first) === '"internal"';
  return /^(VirtxError(\.wrap)?|fieldIssue|addWarning)$/.test(callee) && !isDefect ? second : undefined;
}

function isPlainText(node: ts.Expression): boolean {
  if (ts.isConditionalExpression(node)) return isPlainText(node.whenTrue) || isPlainText(node.whenFalse);
  if (ts.isBinaryExpression(node)) return isPlainText(node.left) || isPlainText(node.right);
  return ts.isStringLiteralLikeNode(node) ? node.text !== "" : ts.isTemplateExpression(node);
}
