// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Command } from "../core/command.ts";

/** Alternatives for the last word of any command. */
const VERBS: Readonly<Record<string, string>> = { get: "show", show: "get", list: "ls", remove: "delete" };

/** The other names that run a command. */
export function synonymsOf({ path, synonyms = [] }: Command): readonly string[] {
  const name = path.join(" ");
  const verb = VERBS[path.at(-1) ?? ""];
  const others = [...verb ? [path.with(-1, verb).join(" ")] : [], ...synonyms];
  const nested = [name, ...others].filter((each) => each.startsWith("snapshot ")).map((each) => `vm ${each}`);
  return [...others, ...nested];
}

/** The command that the first words name, and how many words that takes. The longest name wins. */
export function findCommand(
  words: readonly string[],
  { all }: Catalogue,
): { readonly command: Command; readonly length: number } | undefined {
  return all.flatMap((command) =>
    [command.path, ...synonymsOf(command).map((name) => name.split(" "))]
      .filter((path) => path.every((word, i) => word === words[i]))
      .map(({ length }) => ({ command, length }))
  ).sort((a, b) => b.length - a.length)[0];
}
