// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path";
import { featureDirectoryOf, featuresIn, featuresOfFile } from "./features.ts";
import type { SourceTree } from "./source_tree.ts";

/**
 * The paths of other files that a source mentions: imports, and URLs of programs, workers and fixtures. If a
 * path is put together from parts, only its directory is found.
 */
const RELATIVE = /(?:new URL\(\s*["`]|["`](?=\.{1,2}\/))([^"`\s$:]+)/g;
const FROM_ROOT = /\$\{ROOT\}\/([\w./-]+)/g;

/** What the files in dist/ are made from, see scripts/build.ts. */
const BUILT_FROM = ["main.ts", "lib", "scripts/build.ts"];

/** What all tests depend on. */
const SETTINGS = ["deno.json", "deno.lock"];

/** Runs the README's commands on a copy of the project. */
const FRESH_ROOT = "tests/fresh/support/fresh_root.ts";

/** Says what each test depends on. */
export class Dependencies {
  readonly #tree: SourceTree;
  readonly #references = new Map<string, readonly string[]>();
  readonly #inputs = new Map<string, ReadonlySet<string>>();
  readonly #loaded = new Map<string, ReadonlySet<string>>();
  readonly #features = new Map<string, readonly RegExp[]>();

  constructor(tree: SourceTree) {
    this.#tree = tree;
  }

  /**
   * The files and directories that a test depends on: what it imports or names, however indirectly. A test
   * outside tests/unit also depends on the executable, but not on the features that it does not use.
   */
  of(test: string): ReadonlySet<string> {
    return this.#inputs.getOrInsertComputed(test, () => this.#findInputs(test));
  }

  #findInputs(test: string): ReadonlySet<string> {
    const isUnit = test.startsWith("tests/unit/");
    const reached = new Set([test, ...SETTINGS, ...isUnit ? [] : BUILT_FROM]);
    for (const path of reached) {
      for (const reference of this.#referencesOf(path)) reached.add(reference);
    }
    if (isUnit) return reached;
    const tests = [...reached].filter((path) => path.startsWith("tests/") && path.endsWith("_test.ts"));
    const used = featuresIn(tests.map((path) => `${path} ${this.#tree.get(path)}`).join("\n"));
    const home = featureDirectoryOf(test);
    return new Set([...reached].filter((path) => {
      if (home !== undefined && home === featureDirectoryOf(path)) return true;
      const features = this.#featuresOf(path);
      return features.length === 0 || features.some((feature) => used.includes(feature));
    }));
  }

  /** Whether a test depends on one of these files. A removed file counts as a change of its directory. */
  isAffected(test: string, changed: readonly string[]): boolean {
    if (changed.length === 0) return false;
    const inputs = this.of(test);
    return changed.some((path) => inputs.has(path) || !this.#tree.has(path) && inputs.has(dirname(path)));
  }

  /** The files that these tests import or name, however indirectly, without directories. */
  loadedBy(tests: readonly string[]): ReadonlySet<string> {
    const reached = new Set(tests);
    for (const path of reached) {
      for (const reference of this.#referencesOf(path)) if (this.#tree.has(reference)) reached.add(reference);
    }
    return reached;
  }

  /** Whether a test imports or names a file, however indirectly. */
  loads(test: string, path: string): boolean {
    return this.#loaded.getOrInsertComputed(test, () => this.loadedBy([test])).has(path);
  }

  /** Whether a test itself imports or names a file. */
  names(test: string, path: string): boolean {
    return this.#referencesOf(test).includes(path);
  }

  #featuresOf(path: string): readonly RegExp[] {
    return this.#features.getOrInsertComputed(path, featuresOfFile);
  }

  #referencesOf(path: string): readonly string[] {
    return this.#references.getOrInsertComputed(path, () => this.#findReferences(path));
  }

  #findReferences(path: string): readonly string[] {
    const text = this.#tree.get(path);
    if (text === undefined) { // a directory
      const below = [...this.#tree.keys()].filter((file) => file.startsWith(`${path}/`));
      return [...new Set([...below, ...below.map((file) => dirname(file))])];
    }
    if (!isTypeScript(path)) return [];
    // The product itself takes only the web UI from there, which no unit test looks at.
    const built = path.startsWith("lib/") ? [] : BUILT_FROM;
    return [
      ...text.matchAll(RELATIVE).map(([, reference = ""]) => resolve("/", dirname(path), reference)),
      ...text.matchAll(FROM_ROOT).map(([, reference = ""]) => resolve("/", reference)),
      ...path === FRESH_ROOT ? ["/README.md", "/scripts"] : [],
    ].flatMap((target) => target.startsWith("/dist/") ? built : [target.slice(1)]);
  }
}

function isTypeScript(path: string): boolean {
  return /\.tsx?$/.test(path);
}
