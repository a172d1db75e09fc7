// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { TEST_RECORDS } from "../git.ts";
import type { Dependencies } from "./dependencies.ts";
import type { SourceTree } from "./source_tree.ts";

/** Returns a function that digests all that a test depends on, and the settings of the run. */
export function inputDigests(
  tree: SourceTree,
  dependencies: Dependencies,
  settings: readonly string[],
): (test: string) => string {
  const digests = new Map<string, string>();
  const digestOf = (path: string) => digests.getOrInsertComputed(path, () => digest(tree.get(path) ?? ""));
  return (test) => {
    const inputs = [...dependencies.of(test)].filter((path) => tree.has(path) && !TEST_RECORDS.includes(path))
      .sort();
    return digest([...settings, ...inputs.map((path) => `${path} ${digestOf(path)}`)].join("\n"));
  };
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 16);
}

/** A test passes or fails separately in the root of each stack, and on this machine's own system. */
function keyOf(test: string, root: string | undefined): string {
  return root === undefined ? test : `${test} in ${root}`;
}

/** The log of which test files have passed with which inputs. The last line about a file counts. */
export class Passes {
  readonly #file: string;
  readonly #inputsOf: (test: string) => string;
  readonly #earlier: ReadonlyMap<string, string>;

  private constructor(
    file: string,
    inputsOf: (test: string) => string,
    earlier: ReadonlyMap<string, string>,
  ) {
    this.#file = file;
    this.#inputsOf = inputsOf;
    this.#earlier = earlier;
  }

  static async open(file: string, inputsOf: (test: string) => string): Promise<Passes> {
    const lines = (await unlessMissing(Deno.readTextFile(file)) ?? "").matchAll(/^(.+)\t(.+)$/gm);
    const earlier = new Map(lines.map(([, test = "", inputs = ""]) => [test, inputs]));
    await Deno.mkdir(dirname(file), { recursive: true });
    await Deno.writeTextFile(file, [...earlier].map(([test, inputs]) => `${test}\t${inputs}\n`).join(""));
    return new Passes(file, inputsOf, earlier);
  }

  /** Whether the file passed when it last ran, and nothing that it depends on has changed since. */
  holds(test: string, root?: string): boolean {
    return this.#earlier.get(keyOf(test, root)) === this.#inputsOf(test);
  }

  async note(
    tests: readonly string[],
    { hasPassed, root }: { readonly hasPassed: boolean; readonly root?: string | undefined },
  ): Promise<void> {
    const lines = tests.map((test) =>
      `${keyOf(test, root)}\t${hasPassed ? this.#inputsOf(test) : "failed"}\n`
    );
    await Deno.writeTextFile(this.#file, lines.join(""), { append: true });
  }
}
