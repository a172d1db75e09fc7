// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Finds new names that use a home-made word in place of the usual one (docs/internals/style.md). Only names
 * declared since the last release count, so that old code is renamed when it moves, and not in one sweep.
 */
import { PREVIOUS_RELEASE } from "../../tests/long/support/version_before.ts";
import { run } from "../command.ts";

const SOURCES = ["lib/*.ts", "lib/*.tsx", "scripts/*.ts", ":!*.gen.ts"];
const DIFF_OPTIONS = ["--no-color", "--no-ext-diff", "--dst-prefix=b/", "--unified=0", "--find-renames"];

/** The words whose every use in a name has a better one. "Look" and "turn" also have good uses. */
export const USUAL_WORDS: ReadonlyMap<string, string> = new Map([
  ["told", "reported"],
  ["tell", "report"],
  ["silence", "timeout"],
  ["patience", "timeout"],
  ["authority", "CA"],
  ["figure", "metric"],
  ["away", "unreachable"],
  ["piece", "chunk"],
  ["flaw", "problem"],
  ["objection", "obstacle"],
  ["hindrance", "obstacle"],
]);

const DECLARATION =
  /\b(?:const|let|function\*?|class|interface|type|readonly) (#?[A-Za-z_]\w*)\s*(?:[=:(<{?]|of\b)/g;
const COMMENT = /^\s*(\/\/|\/\*|\*)/;

function declaredNames(line: string): readonly string[] {
  return COMMENT.test(line) ? [] : Array.from(line.matchAll(DECLARATION), ([, name = ""]) => name);
}

/** The words of a name, in lower case and without a plural's s. */
function wordsOf(name: string): readonly string[] {
  return name.replace(/([a-z\d])([A-Z])/g, "$1_$2").toLowerCase().split(/[#_]+/).map((word) =>
    word.replace(/s$/, "")
  );
}

/** One message for each such name that a unified diff adds. A line that was only edited keeps its names. */
export function unusualNames(diff: string): readonly string[] {
  return diff.split(/^diff --git /m).flatMap((patch) => {
    const path = /^\+\+\+ b\/(.*)$/m.exec(patch)?.[1];
    const lines = patch.split("\n");
    const namesAfter = (sign: string): Set<string> =>
      new Set(lines.filter((line) => line.startsWith(sign)).flatMap((line) => declaredNames(line.slice(1))));
    return [...namesAfter("+").difference(namesAfter("-"))].flatMap((name) => {
      const word = wordsOf(name).find((word) => USUAL_WORDS.has(word));
      return word
        ? [`${path}: the new name ${name} says "${word}"; the usual word is "${USUAL_WORDS.get(word)}"`]
        : [];
    });
  });
}

/** Finds nothing in a tree without the project's history, such as a source archive. */
export async function findUnusualNames(
  root: string,
  release: string = PREVIOUS_RELEASE.commit,
): Promise<readonly string[]> {
  const git = (...args: readonly string[]): ReturnType<typeof run> =>
    run(["git", "-c", `safe.directory=${root}`, ...args], { cwd: root });
  const changed = await git("diff", ...DIFF_OPTIONS, release, "--", ...SOURCES);
  if (changed.code !== 0) return [];
  // A new file is in no diff until it is added, which is usually after the check.
  const untracked = await git("ls-files", "-z", "--others", "--exclude-standard", "--", ...SOURCES);
  const added = await Array.fromAsync(
    untracked.stdout.split("\0").filter(Boolean),
    async (path) => (await git("diff", ...DIFF_OPTIONS, "--no-index", "/dev/null", path)).stdout,
  );
  return unusualNames([changed.stdout, ...added].join(""));
}
