// SPDX-License-Identifier: GPL-2.0-or-later
import * as ts from "typescript/ast";
import {
  type API,
  type APIRequestGenerator,
  type Checker,
  IndexKind,
  type Symbol as TypeScriptSymbol,
  type Type,
  TypeFlags,
} from "typescript/sync";
import { awaitedLater } from "../../lib/std/background.ts";

/** The kinds of promises whose rejection may go unnoticed, with their descriptions. */
export const KINDS = {
  floating: "this promise is neither awaited, returned nor given a handler (see lib/std/background.ts)",
  unknown: "what this call returns has no known type, so nobody can tell whether it is a promise",
  unawaited: "a function that returns a promise is given where nobody awaits it",
  late: "begun here and awaited only after another await; if it fails meanwhile, nobody is there to see",
} as const;

export interface Finding {
  readonly node: ts.Node;
  readonly kind: keyof typeof KINDS;
}

/**
 * Finds the promises in a file whose rejection may go unnoticed:
 *
 * - an expression with such a type that is a statement or the operand of `void`
 * - a function that returns a promise, passed where one without a result is expected: event handlers, timers
 * - a promise that is started, but only awaited after another one
 *
 * Promises with `catch(f)` or `then(f, g)` count as handled.
 */
export function findPromises(file: ts.SourceFile, types: PromiseTypes): Finding[] {
  const dropped: ts.Expression[] = [];
  const passed: ts.Expression[] = [];
  const stored: { value: ts.Expression; keeper: ts.Identifier; node: ts.Node }[] = [];
  const beforeAwait: ts.Expression[] = [];
  const findings: Finding[] = [];
  const report = (node: ts.Node, kind: Finding["kind"]) => void findings.push({ node, kind });

  const visit = (node: ts.Node): void => {
    if (ts.isExpressionStatement(node) || ts.isVoidExpression(node)) {
      dropped.push(...discarded(node.expression));
    }
    if (ts.isExpression(node) && !isPlainData(node) && isPlaceForFunction(node)) passed.push(node);
    if (ts.isClassLikeDeclaration(node)) {
      for (const member of types.asyncOverrides(node)) {
        report(member, "unawaited");
      }
    }
    for (const [value, keeper] of kept(node)) {
      if (unhandledCalls(value).length > 0 && Iterator.from(following(node)).some(hasAwait)) {
        stored.push({ value, keeper, node });
      }
    }
    beforeAwait.push(...besideAwait(node));
    node.forEachChild(visit);
  };
  visit(file);
  findings.push(...types.lost(dropped));
  for (const value of types.awaitedByNobody(passed)) report(value, "unawaited");
  const begun = types.beginning([...beforeAwait, ...stored.map(({ value }) => value)]);
  for (const value of beforeAwait) if (begun.has(value)) report(value, "late");
  for (const { value, keeper, node } of stored) {
    if (begun.has(value) && isLate(keeper, node, types.checker)) report(value, "late");
  }
  return findings.sort((a, b) => a.node.pos - b.node.pos);
}

/**
 * Detects promises with TypeScript's type information. Each question is a round trip to the compiler's
 * process, so the frequent ones are asked for a whole file at once, and answers about types are cached.
 */
export class PromiseTypes {
  readonly checker: Checker;
  readonly #compiler: API;
  readonly #withPromises = new Map<Type, boolean>();
  readonly #thenables = new Map<Type, boolean>();
  readonly #results = new Map<Type, readonly Type[]>();

  constructor(compiler: API, checker: Checker) {
    this.#compiler = compiler;
    this.checker = checker;
  }

  /** Finds the discarded values that are promises without a handler, arrays of them, or of unknown type. */
  *lost(values: readonly ts.Expression[]): Iterable<Finding> {
    const types = this.checker.getTypeAtLocation(values);
    for (const [at, node] of values.entries()) {
      const type = types[at];
      if (type === undefined || ts.isCallExpression(node) && (type.flags & TypeFlags.Any) !== 0) {
        yield { node, kind: "unknown" };
      } else if (!isHandled(node) && this.#hasPromises(type)) {
        yield { node, kind: "floating" };
      }
    }
  }

  /** Finds the expressions that start one or more promises without a handler. */
  beginning(values: readonly ts.Expression[]): ReadonlySet<ts.Expression> {
    const calls = values.flatMap((value) => unhandledCalls(value).map((call) => ({ value, call })));
    const types = this.checker.getTypeAtLocation(calls.map(({ call }) => call));
    return new Set(types.flatMap((type, at) => this.#hasPromises(type) ? calls[at]?.value ?? [] : []));
  }

  #hasPromises(type: Type): boolean {
    return this.#withPromises.getOrInsertComputed(type, () => {
      if (this.#isThenable(type)) return true;
      if (!this.checker.isArrayLikeType(type)) return false;
      const element = this.checker.getIndexTypeOfType(type, IndexKind.Number);
      return element !== undefined && this.#isThenable(element);
    });
  }

  /** Finds the functions that return a promise, in places where their result is discarded. */
  awaitedByNobody(values: readonly ts.Expression[]): readonly ts.Expression[] {
    const contexts = this.#compiler.batch(
      ...values.map((value) => this.checker.getContextualType.gen(value)),
    );
    this.#fetchResults(contexts.filter((type) => type !== undefined));
    const suspects = values.filter((value, at) => {
      const expected = contexts[at];
      return expected !== undefined && (losesPromises(value) || this.#returnsNothing(expected));
    });
    const types = this.checker.getTypeAtLocation(suspects);
    this.#fetchResults(types);
    return types.flatMap((type, at) => this.#returnsPromise(type) ? suspects[at] ?? [] : []);
  }

  /**
   * Finds methods of a class that return a promise although the implemented or extended type returns nothing.
   */
  *asyncOverrides(node: ts.ClassLikeDeclaration): Iterable<ts.Node> {
    const bases = (node.heritageClauses ?? []).flatMap(({ types }) => types)
      .map((base) => this.checker.getTypeAtLocation(base));
    if (bases.length === 0) return;
    for (const member of node.members) {
      if (!ts.isMethodDeclaration(member) || !ts.isIdentifier(member.name)) continue;
      const { text } = member.name;
      if (!this.#returnsPromise(this.checker.getTypeAtLocation(member))) continue;
      for (const base of bases) {
        const symbol = base.getProperty(text);
        if (symbol && this.#returnsNothing(this.checker.getTypeOfSymbolAtLocation(symbol, node))) {
          yield member;
        }
      }
    }
  }

  #isThenable(type: Type): boolean {
    return constituents(type).some((part) =>
      this.#thenables.getOrInsertComputed(part, () => {
        if (isPrimitive(part)) return false;
        const then = part.getProperty("then");
        if (then === undefined) return false;
        return this.checker.getTypeOfSymbol(then).getCallSignatures().length > 0;
      })
    );
  }

  #returnsPromise(type: Type): boolean {
    return this.#returned(type).some((returned) => this.#isThenable(returned));
  }

  #returnsNothing(type: Type): boolean {
    const returned = this.#returned(type);
    return returned.some((each) => (each.flags & TypeFlags.Void) !== 0) &&
      !returned.some((each) => this.#isThenable(each));
  }

  #returned(type: Type): readonly Type[] {
    if (!this.#results.has(type)) this.#fetchResults([type]);
    return this.#results.get(type) ?? [];
  }

  #fetchResults(types: readonly Type[]): void {
    const unknown = [...new Set(types)].filter((type) => !this.#results.has(type));
    const results = this.#compiler.batch(...unknown.map(resultsOf));
    for (const [at, type] of unknown.entries()) this.#results.set(type, results[at] ?? []);
  }
}

/** The requests, for a batch, that find what calls of a type can return. */
function* resultsOf(type: Type): APIRequestGenerator<readonly Type[]> {
  const results: Type[] = [];
  for (const part of constituents(type).filter((part) => !isPrimitive(part))) {
    for (const signature of yield* part.getCallSignatures.gen()) {
      results.push(...constituents(yield* signature.getReturnType.gen()));
    }
  }
  return results;
}

/** The calls without a handler whose results an expression may consist of. */
function unhandledCalls(value: ts.Expression): readonly ts.Expression[] {
  const made = bare(value);
  if (ts.isArrayLiteralExpression(made) || ts.isObjectLiteralExpression(made)) {
    return partsOf(made).flatMap(unhandledCalls);
  }
  if (ts.isSpreadElement(made)) return unhandledCalls(made.expression);
  if (ts.isConditionalExpression(made)) return [made.whenTrue, made.whenFalse].flatMap(unhandledCalls);
  return (ts.isCallExpression(made) || ts.isNewExpression(made)) && !isHandled(made) ? [made] : [];
}

function isPrimitive(type: Type): boolean {
  return (type.flags & TypeFlags.Primitive) !== 0;
}

function constituents(type: Type): readonly Type[] {
  return type.isUnionType() ? type.getTypes() : [type];
}

/** Yields the possible values of an expression whose result is discarded. */
function* discarded(value: ts.Expression): Iterable<ts.Expression> {
  const inner = bare(value);
  if (ts.isVoidExpression(inner)) return; // it is checked separately
  if (ts.isConditionalExpression(inner)) {
    yield* discarded(inner.whenTrue);
    yield* discarded(inner.whenFalse);
  } else if (ts.isBinaryExpression(inner)) {
    const operator = inner.operatorToken.kind;
    if (operator === ts.SyntaxKind.CommaToken) yield* discarded(inner.left);
    if (LOGICAL.has(operator)) yield* discarded(inner.right);
  } else {
    yield inner;
  }
}

const LOGICAL: ReadonlySet<ts.SyntaxKind> = new Set([
  ts.SyntaxKind.CommaToken,
  ts.SyntaxKind.AmpersandAmpersandToken,
  ts.SyntaxKind.BarBarToken,
  ts.SyntaxKind.QuestionQuestionToken,
]);

/** Removes parentheses and type assertions. */
function bare(value: ts.Expression): ts.Expression {
  const isWrapped = ts.isParenthesizedExpression(value) || ts.isAsExpression(value) ||
    ts.isSatisfiesExpression(value) || ts.isNonNullExpression(value);
  return isWrapped ? bare(value.expression) : value;
}

/** `p.catch(f)`, `p.then(f, g)`, either with `finally` behind it, and `awaitedLater(p)`. */
function isHandled(value: ts.Expression): boolean {
  if (!ts.isCallExpression(value)) return false;
  if (ts.isIdentifier(value.expression)) return value.expression.text === awaitedLater.name;
  if (!ts.isPropertyAccessExpression(value.expression)) return false;
  const { name, expression: receiver } = value.expression;
  if (name.text === "catch") return value.arguments.length > 0;
  if (name.text === "then") return value.arguments.length > 1;
  return name.text === "finally" && isHandled(bare(receiver));
}

/** Whether the syntax alone shows that this is no function, which saves asking for types. */
function isPlainData(value: ts.Expression): boolean {
  return ts.isLiteralExpression(value) || ts.isTemplateExpression(value) ||
    ts.isArrayLiteralExpression(value) || ts.isBooleanLiteral(value) || ts.isPrefixUnaryExpression(value) ||
    (ts.isObjectLiteralExpression(value) && !value.properties.some(ts.isSpreadAssignment));
}

/** Whether a function is passed here, not called or defined. */
function isPlaceForFunction(value: ts.Expression): boolean {
  const { parent } = value;
  if (ts.isCallExpression(parent) || ts.isNewExpression(parent)) {
    return parent.arguments?.includes(value) ?? false;
  }
  // Nothing is expected of the value of a variable without a declared type.
  if (ts.isVariableDeclaration(parent) && parent.type === undefined) return false;
  if (
    ts.isPropertyAssignment(parent) || ts.isVariableDeclaration(parent) || ts.isPropertyDeclaration(parent)
  ) {
    return parent.initializer === value;
  }
  if (ts.isBinaryExpression(parent)) {
    return parent.operatorToken.kind === ts.SyntaxKind.EqualsToken && parent.right === value;
  }
  return ts.isReturnStatement(parent) || ts.isShorthandPropertyAssignment(parent) ||
    (ts.isArrowFunction(parent) && parent.body === value);
}

/**
 * Whether this is an event listener or a callback on elements. Some types allow any result there, but
 * promises are still lost.
 */
function losesPromises({ parent }: ts.Expression): boolean {
  if (ts.isBinaryExpression(parent)) {
    return ts.isPropertyAccessExpression(parent.left) && /^on[a-z]+$/.test(parent.left.name.text);
  }
  return ts.isCallExpression(parent) && ts.isPropertyAccessExpression(parent.expression) &&
    CALLING.has(parent.expression.name.text);
}

/**
 * Yields values that are stored in variables, with the variable: `const p = f()`, `p = f()`, `all.push(f())`.
 */
function* kept(node: ts.Node): Iterable<readonly [value: ts.Expression, keeper: ts.Identifier]> {
  if (ts.isVariableDeclaration(node) && node.initializer !== undefined && ts.isIdentifier(node.name)) {
    yield [node.initializer, node.name];
  }
  if (!ts.isExpressionStatement(node)) return;
  const { expression } = node;
  if (ts.isBinaryExpression(expression) && ASSIGNING.has(expression.operatorToken.kind)) {
    if (ts.isIdentifier(expression.left)) yield [expression.right, expression.left];
  } else if (ts.isCallExpression(expression) && ts.isPropertyAccessExpression(expression.expression)) {
    const { expression: keeper, name } = expression.expression;
    if (!ts.isIdentifier(keeper) || !KEEPING.has(name.text)) return;
    for (const value of expression.arguments) yield [value, keeper];
  }
}

const ASSIGNING: ReadonlySet<ts.SyntaxKind> = new Set([
  ts.SyntaxKind.EqualsToken,
  ts.SyntaxKind.QuestionQuestionEqualsToken,
  ts.SyntaxKind.BarBarEqualsToken,
]);
const KEEPING: ReadonlySet<string> = new Set(["push", "unshift", "add", "set"]);

/** Methods that call a function and at most check whether its result is true. */
const CALLING: ReadonlySet<string> = new Set([
  "addEventListener",
  "every",
  "filter",
  "find",
  "findIndex",
  "findLast",
  "findLastIndex",
  "some",
]);

/** Whether something else is awaited before the variable is used, in the order of the source. */
function isLate(keeper: ts.Identifier, node: ts.Node, checker: Checker): boolean {
  const variable = checker.getSymbolAtLocation(keeper);
  const isUse = (other: ts.Node) =>
    ts.isIdentifier(other) && other.text === keeper.text && symbolOf(other, checker) === variable;
  for (const next of following(node)) {
    const first = firstOf(next, isUse);
    if (first !== undefined) return first === "await";
  }
  return false;
}

/** Yields the nodes that follow a node in its function. */
function* following(node: ts.Node): Iterable<ts.Node> {
  for (let at = node; !ts.isFunctionLike(at) && !ts.isSourceFile(at); at = at.parent) {
    const { parent } = at;
    const nodes: readonly ts.Node[] = ts.isVariableDeclarationList(parent)
      ? parent.declarations
      : ts.isBlock(parent) || ts.isSourceFile(parent) || ts.isCaseOrDefaultClause(parent)
      ? parent.statements
      : [];
    yield* nodes.slice(nodes.indexOf(at) + 1);
    if (ts.isTryStatement(parent) && parent.finallyBlock && at !== parent.finallyBlock) {
      yield parent.finallyBlock;
    }
  }
}

function symbolOf(node: ts.Identifier, checker: Checker): TypeScriptSymbol | undefined {
  if (ts.isShorthandPropertyAssignment(node.parent)) {
    return checker.getShorthandAssignmentValueSymbol(node.parent);
  }
  return checker.getSymbolAtLocation(node);
}

/**
 * Returns what comes first below a node: a use or an await. Nested functions run later, so their awaits do
 * not count.
 */
function firstOf(
  node: ts.Node,
  isUse: (node: ts.Node) => boolean,
  inFunction = false,
): "use" | "await" | undefined {
  if (isUse(node)) return "use";
  const within = inFunction || ts.isFunctionLike(node);
  const below = node.forEachChild((child) => firstOf(child, isUse, within));
  return below ?? (isAwait(node) && !within ? "await" : undefined);
}

function hasAwait(node: ts.Node): boolean {
  return !ts.isFunctionLike(node) && (isAwait(node) || (node.forEachChild(hasAwait) ?? false));
}

function isAwait(node: ts.Node): boolean {
  return ts.isAwaitExpression(node) || (ts.isForOfStatement(node) && node.awaitModifier !== undefined) ||
    (ts.isVariableDeclarationList(node) &&
      (node.flags & ts.NodeFlags.AwaitUsing) === ts.NodeFlags.AwaitUsing);
}

/**
 * Returns the elements, arguments and properties of an expression that are evaluated before one that contains
 * an await.
 */
function besideAwait(node: ts.Node): readonly ts.Expression[] {
  const parts = partsOf(node);
  const last = parts.findLastIndex(hasAwait);
  return parts.slice(0, Math.max(0, last));
}

/** Returns the parts of an expression in the order of evaluation. */
function partsOf(node: ts.Node): readonly ts.Expression[] {
  if (ts.isArrayLiteralExpression(node)) return node.elements;
  if (ts.isCallExpression(node) || ts.isNewExpression(node)) return node.arguments ?? [];
  if (!ts.isObjectLiteralExpression(node)) return [];
  return node.properties.flatMap((property) => ts.isPropertyAssignment(property) ? property.initializer : []);
}
