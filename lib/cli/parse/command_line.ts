// SPDX-License-Identifier: GPL-2.0-or-later
import { suggest } from "../../model/suggest.ts";
import type { Argument, Command, Flag } from "../core/command.ts";
import { Input } from "../core/input.ts";
import { adviceFor, flagElsewhere } from "./foreign.ts";
import { similarFlag } from "./guesses.ts";

/** What the arguments of a command ask for. */
export type CommandRequest =
  | {
    readonly kind: "run";
    readonly command: Command;
    readonly input: Input;
    readonly warnings: readonly string[];
  }
  | { readonly kind: "help"; readonly about: Command }
  | Mistake;

/** The command line is wrong. */
export interface Mistake {
  readonly kind: "mistake";
  readonly messages: readonly string[];
  /** The words whose help has the correct usage. */
  readonly about: readonly string[];
}

/** Reads what follows the words that name a command. */
export class CommandLine {
  readonly #command: Command;
  readonly #flags: readonly Flag[];
  readonly #words: string[] = [];
  readonly #values = new Map<string, string[]>();
  readonly #messages: string[] = [];
  readonly #warnings = new Set<string>();

  constructor(command: Command, commonFlags: readonly Flag[]) {
    this.#command = command;
    this.#flags = [...command.flags ?? [], ...commonFlags];
  }

  read(args: readonly string[]): CommandRequest {
    const rest = [...args];
    for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
      if (arg === "--") this.#words.push(...rest.splice(0));
      else if (arg.startsWith("--")) this.#long(arg, rest);
      else if (arg.startsWith("-") && arg !== "-") this.#short(arg, rest);
      else this.#words.push(arg);
    }
    const command = this.#command;
    if (this.#values.has("help")) return { kind: "help", about: command };
    const given = this.#arguments();
    if (this.#messages.length > 0) return { kind: "mistake", messages: this.#messages, about: command.path };
    const input = new Input(command.path.join(" "), given, this.#values);
    return { kind: "run", command, input, warnings: [...this.#warnings] };
  }

  #long(arg: string, rest: string[]): void {
    const equals = arg.indexOf("=");
    const name = equals === -1 ? arg.slice(2) : arg.slice(2, equals);
    const flag = this.#flags.find((each) => each.name === name || each.alias === name);
    if (flag === undefined) return this.#unknown(`--${name}`);
    this.#take(flag, `--${name}`, equals === -1 ? undefined : arg.slice(equals + 1), rest);
  }

  /** One or several letters, and maybe the value of the last one: -ff, -oyaml, -o=yaml. */
  #short(arg: string, rest: string[]): void {
    for (let i = 1; i < arg.length; i++) {
      const letter = arg[i];
      const flag = this.#flags.find(({ short }) => short === letter);
      if (flag === undefined) return this.#unknown(`-${letter}`);
      const behind = arg.slice(i + 1).replace(/^=/, "");
      const isLast = flag.value !== undefined || arg[i + 1] === "=";
      this.#take(flag, `-${letter}`, isLast && i + 1 < arg.length ? behind : undefined, rest);
      if (isLast) return;
    }
  }

  #take(flag: Flag, spelling: string, inline: string | undefined, rest: string[]): void {
    if (flag.value === undefined) {
      if (inline !== undefined) this.#messages.push(`${spelling} takes no value`);
      else this.#add(flag, "");
      return;
    }
    const value = inline ?? rest.shift();
    if (value === undefined) this.#messages.push(`${spelling} needs a value: ${flag.value}`);
    else {
      const meant = flag.synonyms?.get(value) ?? value;
      const isNumber = flag.numbers && /^\d+$/.test(meant);
      if (isNumber || this.#isChoice(flag.choices, meant, spelling)) this.#add(flag, meant);
    }
  }

  #add({ name, alias, value, repeat }: Flag, given: string): void {
    const before = this.#values.get(name) ?? [];
    const isSingle = value !== undefined && !repeat;
    // No mistake, because scripts override their defaults this way. The values may be secret.
    if (isSingle && before.some((earlier) => earlier !== given)) {
      this.#warnings.add(`--${alias ?? name} takes one value, so only the last one is used`);
    }
    this.#values.set(name, isSingle ? [given] : [...before, given]);
  }

  #unknown(spelling: string): void {
    const spellings = this.#flags.flatMap((
      { name, alias, short },
    ) => [`--${name}`, ...alias ? [`--${alias}`] : [], ...short ? [`-${short}`] : []]);
    const meant = spelling.startsWith("--")
      ? flagElsewhere(spelling, spellings) ?? similarFlag(spelling, spellings)
      : undefined;
    const advice = adviceFor(this.#command.path.join(" "), spelling) ??
      (meant === undefined ? this.#command.arguments?.at(-1)?.unknownFlagHint : `did you mean ${meant}?`);
    const hint = advice === undefined ? "" : ` (${advice})`;
    this.#messages.push(`${this.#command.path.join(" ")} has no flag ${spelling}${hint}`);
  }

  #isChoice(choices: readonly string[] | undefined, value: string, what: string): boolean {
    if (choices === undefined || choices.includes(value)) return true;
    const meant = suggest(value, choices);
    const hint = meant === undefined ? "" : ` (did you mean ${meant}?)`;
    this.#messages.push(`${what} must be one of ${choices.join(", ")}; not ${JSON.stringify(value)}${hint}`);
    return false;
  }

  #arguments(): ReadonlyMap<string, readonly string[]> {
    const given = new Map<string, readonly string[]>();
    const words = [...this.#words];
    const declared = this.#command.arguments ?? [];
    for (const [at, argument] of declared.entries()) {
      // As in cp, a list leaves a word for each argument after it.
      const taken = words.splice(0, argument.many ? words.length - (declared.length - at - 1) : 1);
      if (taken.length === 0 && !argument.optional) this.#messages.push(missing(argument));
      for (const word of taken) this.#isChoice(argument.choices, word, `<${argument.name}>`);
      given.set(argument.name, taken);
    }
    const [extra] = words;
    if (extra !== undefined) {
      const meant = this.#asFlag(extra);
      const hint = meant === undefined ? "" : ` (did you mean ${meant}?)`;
      this.#messages.push(
        `${this.#command.path.join(" ")}: unexpected argument ${JSON.stringify(extra)}${hint}`,
      );
    }
    return given;
  }

  /** The flag that takes an argument for which the command has no place. */
  #asFlag(word: string): string | undefined {
    if (word.includes("=") && this.#flags.some(({ name }) => name === "selector")) {
      return `--selector ${word.replace(/^status=/, "state=")}`;
    }
    const flag = this.#command.destinationFlag;
    return flag && !this.#values.has(flag) ? `--${flag} ${word}` : undefined;
  }
}

function missing({ name, summary }: Argument): string {
  return `<${name}> is missing: ${summary.charAt(0).toLowerCase()}${summary.slice(1)}`;
}
