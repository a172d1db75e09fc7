// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Catalogue, Command, Flag, Kind } from "../core/command.ts";
import { withDerivedVerbs } from "../parse/derived_verbs.ts";
import { findCommand, standardNameOf } from "../parse/synonyms.ts";

/** A word that can be completed at the cursor. */
export interface Candidate {
  readonly word: string;
  /** A description, which some shells show beside the word. */
  readonly about: string;
  /** Another spelling, offered if the user has begun to type it: virt1/web1. */
  readonly path?: string;
}

/** What can be completed at the cursor: words of the command line, or names of the cluster. */
export interface Completion {
  readonly candidates: readonly Candidate[];
  /** Names of this kind are candidates, too. Files are completed by the shell. */
  readonly kind?: Kind;
  /** What precedes the word in the same argument: "--host=". */
  readonly before: string;
  /** What the candidates must begin with. */
  readonly beginning: string;
}

/**
 * What can come next on a command line.
 * @param words after the program's name. The last one is the beginning of the next word, and may be empty.
 */
export function complete(words: readonly string[], catalogue: Catalogue): Completion {
  const { nouns, general, commonFlags } = catalogue;
  const beginning = words.at(-1) ?? "";
  const given = words.slice(0, -1);
  const { path, rest } = split(given, catalogue);
  const command = commandOf(path, catalogue);
  const flags = [...command?.flags ?? [], ...commonFlags]
    .flatMap((flag) => flag.alias ? [flag, { ...flag, name: flag.alias }] : [flag]);
  const pending = pendingFlag(rest.at(-1), flags);
  if (pending !== undefined) return valuesOf(pending, "", beginning);
  if (beginning.startsWith("--") && beginning.includes("=")) {
    const [name = "", value = ""] = cutAt(beginning, "=");
    const flag = flags.find((each) => `--${each.name}` === name);
    return flag === undefined ? nothing(beginning) : valuesOf(flag, `${name}=`, value);
  }
  if (beginning.startsWith("-")) return { candidates: flags.map(flagCandidate), before: "", beginning };
  if (command !== undefined) return argumentOf(command, rest, flags, beginning);
  const [noun] = path;
  const candidates = noun === undefined
    ? [
      ...nouns.map(({ name, summary }) => ({ word: name, about: summary })),
      ...general.map(({ path, summary }) => ({ word: path[0] ?? "", about: summary })),
    ]
    : withDerivedVerbs(catalogue.all)
      .flatMap((each) => [each, { ...each, path: standardNameOf(each) }])
      .filter((each) => path.every((word, i) => word === each.path[i]))
      .map((each) => ({ word: each.path[path.length] ?? "", about: each.summary }));
  // Several commands may go on with the same word, such as those of "storage iscsi".
  const unique = candidates.filter(({ word }, at) => candidates.findIndex((c) => c.word === word) === at);
  return { candidates: unique, before: "", beginning };
}

/** Separates the words that name a command from the other arguments. */
function split(
  given: readonly string[],
  catalogue: Catalogue,
): { path: readonly string[]; rest: readonly string[] } {
  const path: string[] = [];
  const rest: string[] = [];
  for (let i = 0; i < given.length; i++) {
    const word = given[i] ?? "";
    const isNamed = commandOf(path, catalogue) !== undefined && !commandOf([...path, word], catalogue);
    if (!isNamed && !word.startsWith("-")) path.push(word);
    else {
      rest.push(word);
      if (!isNamed && pendingFlag(word, catalogue.commonFlags) !== undefined && i + 1 < given.length) {
        rest.push(given[++i] ?? "");
      }
    }
  }
  return { path, rest };
}

function commandOf(path: readonly string[], catalogue: Catalogue): Command | undefined {
  const found = findCommand(path, catalogue);
  return found?.length === path.length ? found.command : undefined;
}

/** The flag whose value comes next, or undefined if the word is no such flag. */
function pendingFlag(word: string | undefined, flags: readonly Flag[]): Flag | undefined {
  return flags.find(({ name, short, value }) =>
    value !== undefined && (word === `--${name}` || (short !== undefined && word === `-${short}`))
  );
}

function argumentOf(
  { arguments: declared = [] }: Command,
  rest: readonly string[],
  flags: readonly Flag[],
  beginning: string,
): Completion {
  const words = rest.filter((word, i) =>
    !word.startsWith("-") && pendingFlag(rest[i - 1], flags) === undefined
  );
  const last = declared.at(-1);
  const argument = declared[words.length] ?? (last?.many ? last : undefined);
  return argument === undefined ? nothing(beginning) : valuesOf(argument, "", beginning);
}

function valuesOf(
  { kind, choices = [] }: Pick<Argument | Flag, "kind" | "choices">,
  before: string,
  beginning: string,
): Completion {
  return {
    candidates: choices.map((word) => ({ word, about: "" })),
    ...(kind !== undefined && { kind }),
    before,
    beginning,
  };
}

function flagCandidate({ name, summary }: Flag): Candidate {
  return { word: `--${name}`, about: summary };
}

function nothing(beginning: string): Completion {
  return { candidates: [], before: "", beginning };
}

function cutAt(text: string, mark: string): readonly string[] {
  const at = text.indexOf(mark);
  return [text.slice(0, at), text.slice(at + 1)];
}
