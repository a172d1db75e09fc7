// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Command } from "../core/command.ts";

/** Alternatives for the last word of any command. */
const VERBS: Readonly<Record<string, string>> = { get: "show", show: "get", list: "ls", remove: "delete" };

/** Other names of single commands. Guesses that could mean something else are only suggested: foreign.ts. */
const NAMES: Readonly<Record<string, readonly string[]>> = {
  "vm backup": ["backup create"],
  "vm stop": ["vm shutdown"],
  "vm screen": ["vm vnc"],
  "vm log": ["vm logs"],
  "snapshot create": ["vm snapshot"],
  "snapshot revert": ["snapshot rollback", "snapshot restore"],
  "snapshot delete": ["snapshot remove"],
  "backup delete": ["backup remove"],
  "image add": ["image import"],
  "image delete": ["image remove"],
  "preset delete": ["preset remove"],
  "secret delete": ["secret remove"],
  "host mapping delete": ["host mapping remove"],
  "token revoke": ["token delete", "token remove"],
  "cluster recertify": ["cluster rotate-ca"],
  "config show": ["config list"],
  "licences": ["licenses"],
};

/** The other names that run a command. */
export function synonymsOf({ path }: Command): readonly string[] {
  const name = path.join(" ");
  const verb = VERBS[path.at(-1) ?? ""];
  const others = [...verb ? [path.with(-1, verb).join(" ")] : [], ...NAMES[name] ?? []];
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
