// SPDX-License-Identifier: GPL-2.0-or-later
import { suggest } from "../../model/suggest.ts";
import type { Catalogue, Noun } from "../core/command.ts";
import { type Alias, ALIASES } from "./aliases.ts";
import { CommandLine, type CommandRequest, type Mistake } from "./command_line.ts";
import { withDerivedVerbs } from "./derived_verbs.ts";
import { adviceFor, commandElsewhere, IMMUTABLE } from "./foreign.ts";
import { findCommand } from "./synonyms.ts";
import { onlyReads, similarVerb } from "./guesses.ts";

/** What a command line asks the client for. */
export type Request =
  | CommandRequest
  /** Help about a noun, or about everything if that is undefined. */
  | { readonly kind: "help"; readonly about: Noun | undefined }
  | { readonly kind: "version" };

/** Reads the arguments of the client. */
export function parse(args: readonly string[], catalogue: Catalogue): Request {
  return new Parser(catalogue).parse(args);
}

/** The most words that name a command: mostly two here, three in the prototype's client. */
const WORDS_MAX = 3;

/** The prototype's flags for the server. They can stand before the command, too. */
const OLD_SERVER_FLAGS: readonly string[] = ["-A", "--api-server"];

/** Finds the command that is meant. */
class Parser {
  readonly #catalogue: Catalogue;

  constructor(catalogue: Catalogue) {
    this.#catalogue = catalogue;
  }

  parse(given: readonly string[]): Request {
    const args = this.#modernised(given);
    const { words, at } = this.#wordsOf(args);
    const [first, second] = words;
    if (first === undefined) return this.#withoutCommand(args);
    const { nouns, general, commonFlags } = this.#catalogue;
    const found = findCommand(words, this.#catalogue);
    if (found) {
      return new CommandLine(found.command, commonFlags).read(without(args, at.slice(0, found.length)));
    }
    const noun = nouns.find(({ name }) => name === first);
    if (noun === undefined) {
      const candidates = [...nouns.map(({ name }) => name), ...general.map(({ path }) => path[0] ?? "")];
      const meant = this.#withoutNoun(first);
      const rest = without(args, at.slice(0, 1));
      // `status` is about the cluster, and `status web1` about a VM.
      const guesses = meant && onlyReads(meant) ? [meant, commandElsewhere(first, "vm")] : [];
      return this.#guessed(guesses, rest) ??
        unknown(first, [], meant ?? suggest(first, candidates));
    }
    if (second === undefined) return { kind: "help", about: noun };
    const immutable = second === "update" && IMMUTABLE.get(first);
    if (immutable) return { kind: "mistake", messages: [immutable], about: [first] };
    const commands = withDerivedVerbs(noun.commands);
    const group = commands.filter(({ path }) => path[1] === second).map(({ path }) => path.join(" "));
    if (group.length > 0) {
      return {
        kind: "mistake",
        messages: [`"${first} ${second}" needs a subcommand: ${group.join(", ")}`],
        about: [first],
      };
    }
    const meant = commandElsewhere(second, noun.name);
    const similar = similarVerb(second, commands);
    return this.#guessed([meant], without(args, at.slice(0, 2))) ??
      unknown(second, [noun.name], meant ?? (similar && `${noun.name} ${similar}`));
  }

  /** The first of these commands that only reads, and that the other arguments fit. */
  #guessed(names: readonly (string | undefined)[], rest: readonly string[]): Request | undefined {
    for (const name of names) {
      const found = name !== undefined && onlyReads(name) && findCommand(name.split(" "), this.#catalogue);
      const request = found && new CommandLine(found.command, this.#catalogue.commonFlags).read(rest);
      if (request && request.kind !== "mistake") return request;
    }
    return undefined;
  }

  /** The command that a verb without its noun probably means: "start" is "vm start". */
  #withoutNoun(verb: string): string | undefined {
    const find = (nouns: readonly Noun[]) =>
      nouns.flatMap(({ commands }) => commands).find(({ path }) => path[1] === verb)?.path.join(" ");
    const { nouns } = this.#catalogue;
    return find(nouns.slice(0, 1)) ?? commandElsewhere(verb, "") ?? find(nouns.slice(1));
  }

  /** The first words, which may name a command, and their positions. Common flags can stand between them. */
  #wordsOf(args: readonly string[]): { words: readonly string[]; at: readonly number[] } {
    const words: string[] = [];
    const at: number[] = [];
    for (let i = 0; i < args.length && words.length < WORDS_MAX; i++) {
      const arg = args[i] ?? "";
      if (arg === "--") break;
      if (!arg.startsWith("-") || arg === "-") {
        words.push(arg);
        at.push(i);
      } else if (this.#takesNext(arg)) i++;
      // A word after a command's own flag may be its value, so it cannot extend the name.
      else if (!this.#isCommon(arg) && findCommand(words, this.#catalogue)) break;
    }
    return { words, at };
  }

  /** Whether the argument is a common flag whose value is the next argument. */
  #takesNext(arg: string): boolean {
    return OLD_SERVER_FLAGS.includes(arg) ||
      this.#catalogue.commonFlags.some(({ name, short, value }) =>
        value !== undefined && (arg === `--${name}` || arg === `-${short}`)
      );
  }

  #withoutCommand(args: readonly string[]): Request {
    const stray = args.find((arg, i) => !this.#takesNext(args[i - 1] ?? "") && !this.#isCommon(arg));
    if (stray === "--version" || stray === "-V") return { kind: "version" };
    if (stray === undefined) return { kind: "help", about: undefined };
    return { kind: "mistake", messages: [`there is no flag ${stray}`], about: [] };
  }

  #isCommon(arg: string): boolean {
    const [flag] = arg.split("=");
    return this.#catalogue.commonFlags.some(({ name, short }) =>
      flag === `--${name}` || flag === `-${short}`
    );
  }

  /** Replaces a spelling of the prototype's client by ours. */
  #modernised(args: readonly string[]): readonly string[] {
    const { words, at } = this.#wordsOf(args);
    const [alias] = ALIASES.filter(({ from }) => from.every((word, i) => word === words[i]))
      .sort((a, b) => b.from.length - a.from.length);
    if (alias === undefined) return args;
    const rest = without(args, at.slice(0, alias.from.length)).flatMap((arg) => translated(arg, alias));
    return [...alias.to, ...rest];
  }
}

function without(args: readonly string[], positions: readonly number[]): readonly string[] {
  return args.filter((_, i) => !positions.includes(i));
}

function translated(arg: string, { flags }: Alias): readonly string[] {
  if (arg === "-?") return ["--help"];
  const equals = arg.indexOf("=");
  const bare = equals === -1 ? arg : arg.slice(0, equals);
  const here = flags[bare];
  if (here === undefined) return [arg];
  return here === "" ? [] : [here + arg.slice(bare.length)];
}

/** @param about the group in which the word was looked for, if any */
function unknown(word: string, about: readonly string[], meant: string | undefined): Mistake {
  const advice = adviceFor(about.join(" "), word) ?? (meant && `did you mean "${meant}"?`);
  const hint = advice ? ` (${advice})` : "";
  const what = [...about, "command"].join(" ");
  return { kind: "mistake", messages: [`there is no ${what} ${JSON.stringify(word)}${hint}`], about };
}
