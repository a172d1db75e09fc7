// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Command } from "../core/command.ts";
import { withDerivedVerbs } from "./derived_verbs.ts";

/** Alternatives for the last word of any command. */
const VERBS: Readonly<Record<string, string>> = {
  get: "show",
  show: "get",
  list: "ls",
  remove: "delete",
  add: "create",
};

/** The other names that run a command. */
export function synonymsOf({ path, synonyms = [] }: Command): readonly string[] {
  const name = path.join(" ");
  const verb = VERBS[path.at(-1) ?? ""];
  const others = [...verb ? [path.with(-1, verb).join(" ")] : [], ...synonyms];
  // Not the jobs: `vm snapshot job list` takes a snapshot of the VM "job".
  const nested = [name, ...others].filter((each) => /^snapshot \S+$/.test(each)).map((each) => `vm ${each}`);
  return [...others, ...nested];
}

/** The verbs that every kind of object has. */
export const STANDARD_VERBS: readonly string[] = ["create", "update", "delete", "list", "get"];

/** The command's name with a standard verb, if it has one: "storage create" for "storage add". */
export function standardNameOf(command: Command): readonly string[] {
  const names = [command.path, ...synonymsOf(command).map((name) => name.split(" "))];
  return names.find((words) => STANDARD_VERBS.includes(words.at(-1) ?? "")) ?? command.path;
}

/** The command that the first words name, and how many words that takes. The longest name wins. */
export function findCommand(
  words: readonly string[],
  { all }: Catalogue,
): { readonly command: Command; readonly length: number } | undefined {
  return withDerivedVerbs(all.filter((command) => mayBeNamed(command, words))).flatMap((command) =>
    [command.path, ...synonymsOf(command).map((name) => name.split(" "))]
      .filter((path) => path.every((word, i) => word === words[i]))
      .map(({ length }) => ({ command, length }))
  ).sort((a, b) => b.length - a.length)[0];
}

/** Rules most commands out, because listing all their names takes a noticeable part of a short command. */
function mayBeNamed({ path, synonyms, derives }: Command, words: readonly string[]): boolean {
  if (synonyms?.some((name) => words.includes(name.slice(name.lastIndexOf(" ") + 1)))) return true;
  if (path.length > 1 && !words.includes(path[0] ?? "")) return false;
  const verb = path.at(-1) ?? "";
  return derives !== undefined || words.includes(verb) || words.includes(VERBS[verb] ?? verb);
}
