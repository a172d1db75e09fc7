// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Catalogue, Command, Flag, Noun } from "../core/command.ts";
import { EXIT_CODE_MEANINGS } from "../core/exit_code.ts";
import type { Terminal } from "../output/terminal.ts";
import { withDerivedVerbs } from "../parse/derived_verbs.ts";
import { STANDARD_VERBS, standardNameOf, synonymsOf } from "../parse/synonyms.ts";
import { wrap } from "./layout.ts";
import { flagGroupsOf } from "./flag_groups.ts";

/** The widest and the narrowest layout of help, in columns. */
const WIDEST = 100;
const NARROWEST = 30;

export interface HelpOptions {
  readonly catalogue: Catalogue;
  /** The name that this program was called by. */
  readonly program: string;
  readonly out: Terminal;
}

/** Help about a noun or a command, fitted to the terminal. Without either, the short help. */
export function help(about: Noun | Command | "all" | "groups" | undefined, options: HelpOptions): string {
  const page = new Page(options);
  if (about === undefined) return page.short();
  if (about === "all") return page.overview();
  if (about === "groups") return page.groups();
  return "path" in about ? page.command(about) : page.noun(about);
}

/** A command's description, followed by its aliases. */
export function paragraphsOf(command: Command): readonly string[] {
  const aliases = synonymsOf(command).join(", ");
  return [
    ...command.destroys ? [`Warning: this permanently deletes ${command.destroys}.`] : [],
    ...command.description?.split("\n\n") ?? [],
    ...aliases ? [`Aliases: ${aliases}.`] : [],
  ];
}

type Entry = readonly [term: string, text: string];

class Page {
  readonly #out: Terminal;
  readonly #program: string;
  readonly #catalogue: Catalogue;
  readonly #width: number;

  constructor({ catalogue, program, out }: HelpOptions) {
    this.#catalogue = catalogue;
    this.#out = out;
    this.#program = program;
    this.#width = Math.max(NARROWEST, Math.min(WIDEST, out.columns ?? WIDEST));
  }

  short(): string {
    const { nouns, general, commonFlags } = this.#catalogue;
    const everyday = [...general, ...nouns.flatMap(({ commands }) => commands)].filter((one) => one.everyday);
    const others = general.filter((one) => !one.everyday).map(({ path }) => path.join(" "));
    return joined([
      this.#paragraph("virtx manages the virtual machines of a KVM host or cluster."),
      this.#usage(`${this.#program} <group> <command> [arguments] [flags]`),
      this.#entries("EVERYDAY COMMANDS", everyday.map(({ path, summary }) => [path.join(" "), summary])),
      this.#names("COMMAND GROUPS", nouns.map(({ name }) => name)),
      this.#names("COMMON VERBS", STANDARD_VERBS),
      this.#names("OTHER COMMANDS", others),
      this.#names("FLAGS OF EVERY COMMAND", commonFlags.map(({ name }) => `--${name}`)),
      this.#entries("LEARN MORE", [
        [`${this.#program} help groups`, "What each group is for"],
        [`${this.#program} vm --help`, "The commands of a group"],
        [`${this.#program} vm create --help`, "The flags and examples of a command"],
        [`${this.#program} help all`, "All commands, common flags and exit codes"],
      ]),
    ]);
  }

  groups(): string {
    return this.#entries("COMMAND GROUPS", this.#catalogue.nouns.map(({ name, summary }) => [name, summary]));
  }

  overview(): string {
    const { nouns, general, commonFlags } = this.#catalogue;
    return joined([
      this.#paragraph("virtx manages the virtual machines of a cluster. Any host can answer about any VM."),
      this.#usage(`${this.#program} <group> <command> [arguments] [flags]`),
      this.#examples("FIRST STEPS", FIRST_STEPS),
      this.groups(),
      ...nouns.map(({ name, commands }) =>
        this.#entries(
          `${name.toUpperCase()} COMMANDS`,
          withDerivedVerbs(commands).map((command) => this.#entry(command)),
        )
      ),
      this.#entries("OTHER COMMANDS", general.map((command) => this.#entry(command))),
      this.#flags("FLAGS OF EVERY COMMAND", commonFlags),
      this.#entries("ENVIRONMENT", ENVIRONMENT),
      this.#entries("FILES", FILES),
      this.#entries("EXIT CODES", EXIT_CODE_MEANINGS),
      this.#paragraph(
        `${this.#program} <group> <command> --help shows flags and examples. The verb may come first, with the flags of ` +
          "openSUSE/virtx: list vm, boot vm, migrate vm -l -h virt2 web1.",
      ),
    ]);
  }

  noun(noun: Noun): string {
    return joined([
      this.#paragraph(`${noun.summary}.`),
      this.#usage(`${this.#program} ${noun.name} <command> [arguments] [flags]`),
      this.#entries("COMMANDS", withDerivedVerbs(noun.commands).map((command) => this.#entry(command))),
      this.#paragraph(`${this.#program} ${noun.name} <command> --help shows flags and examples.`),
    ]);
  }

  command(command: Command): string {
    const { arguments: args = [], examples } = command;
    return joined([
      this.#paragraph(`${command.summary}.`),
      this.#usage([this.#program, usageOf(command)].join(" ")),
      ...paragraphsOf(command).map((text) => this.#paragraph(text)),
      this.#examples("EXAMPLES", examples.map(({ command, summary }) => [command, summary])),
      this.#entries(
        "ARGUMENTS",
        args.map((argument) => [argumentUsage(argument), argument.summary]),
      ),
      ...flagGroupsOf(command).map(({ heading, flags }) =>
        this.#flags(heading ? `FLAGS: ${heading.toUpperCase()}` : "FLAGS", flags)
      ),
      this.#paragraph(
        "The flags of every command " +
          `(${this.#catalogue.commonFlags.map(({ name }) => `--${name}`).join(", ")}) are listed by ` +
          `${this.#program} help all.`,
      ),
    ]);
  }

  #entry(command: Command): Entry {
    const standard = standardNameOf(command);
    const also = standard === command.path ? "" : ` (also: ${standard.join(" ")})`;
    return [usageOf(command, false), command.summary + also];
  }

  #names(heading: string, names: readonly string[]): string {
    return `${this.#heading(heading)}\n  ${wrap(names.join(", "), this.#width - 2).join("\n  ")}\n`;
  }

  #named(command: string): string {
    return command.replaceAll(/\bvirtx (?=[a-z])/g, `${this.#program} `);
  }

  #usage(line: string): string {
    return `${this.#heading("USAGE")}\n  ${line}\n`;
  }

  #heading(text: string): string {
    return this.#out.colours.paint(text, "bold");
  }

  #paragraph(text: string): string {
    return `${wrap(text, this.#width).join("\n")}\n`;
  }

  #flags(heading: string, flags: readonly Flag[]): string {
    return this.#entries(heading, flags.map((flag) => [flagUsage(flag), flagSummary(flag)]));
  }

  /** Terms and their texts side by side. The text of a long term begins below it. */
  #entries(heading: string, entries: readonly Entry[]): string {
    if (entries.length === 0) return "";
    const longest = Math.max(...entries.map(([term]) => term.length));
    const column = Math.min(longest, Math.floor(this.#width * 0.4)) + 4;
    const lines = entries.flatMap(([term, text]) => {
      const said = wrap(text, this.#width - column);
      const beside = term.length + 4 <= column;
      const first = beside ? said.slice(0, 1) : [];
      return [
        `  ${term.padEnd(column - 2)}${first.join("")}`.trimEnd(),
        ...said.slice(first.length).map((line) => " ".repeat(column) + line),
      ];
    });
    return `${this.#heading(heading)}\n${lines.join("\n")}\n`;
  }

  /** Command lines, each below its purpose. */
  #examples(heading: string, entries: readonly Entry[]): string {
    if (entries.length === 0) return "";
    const { colours } = this.#out;
    const lines = entries.map(([command, summary]) =>
      `  ${colours.paint(`# ${summary}`, "dim")}\n  ${this.#named(command)}`
    );
    return `${this.#heading(heading)}\n${lines.join("\n")}\n`;
  }
}

/** How a command is written: "vm get <vm> [flags]". */
export function usageOf({ path, arguments: args = [], flags = [] }: Command, withFlags = true): string {
  const parts = [...path, ...args.map(argumentUsage)];
  return [...parts, ...(withFlags && flags.length > 0 ? ["[flags]"] : [])].join(" ");
}

/** How an argument is written: "<vm>", "[<file>]", "<vm>…". */
export function argumentUsage({ name, many, optional }: Argument): string {
  const word = `<${name}>${many ? "…" : ""}`;
  return optional ? `[${word}]` : word;
}

/** How a flag is written: "-m, --memory <size>". */
export function flagUsage({ name, alias, short, value }: Flag): string {
  const names = alias === undefined ? `--${name}` : `--${alias}, --${name}`;
  const long = value === undefined ? names : `${names} ${value}`;
  return short === undefined ? `    ${long}` : `-${short}, ${long}`;
}

/** The summary of a flag, with its choices and whether it can be repeated. */
export function flagSummary({ summary, repeat, choices, value }: Flag): string {
  const words = choices !== undefined && !choices.some((choice) => summary.includes(choice))
    ? `: ${choices.join(", ")}`
    : "";
  return `${summary}${words}${repeat && value !== undefined ? "; may be given several times" : ""}`;
}

function joined(sections: readonly string[]): string {
  return sections.filter((section) => section !== "").join("\n");
}

/** The life of a VM. */
export const FIRST_STEPS: readonly Entry[] = [
  ["virtx host list", "The hosts that run VMs"],
  ["virtx vm create web2 --memory 256MiB --disk size=64MiB --net bridge=br0", "Create a VM"],
  ["virtx vm start web2", "Start it"],
  ["virtx vm watch", "Watch all VMs; Ctrl-C stops"],
  ["virtx vm migrate web2", "Live-migrate it to another host"],
  ["virtx vm stop web2 --force", "Stop it"],
  ["virtx vm delete web2 --storage", "Delete it with its disk"],
];

/** The environment variables that the client reads. */
export const ENVIRONMENT: readonly Entry[] = [
  ["VIRTX_API_SERVER", "The server to ask, or several separated by commas, like --server"],
  ["VIRTX_PROFILE", "The profile to use, like --profile"],
  ["VIRTX_TOKEN", "With VIRTX_CA_CERT: an API token, instead of a login"],
  ["VIRTX_CA_CERT", "The cluster's CA as PEM, or a file with it"],
  ["VIRTX_CONFIG", "Another configuration file"],
  ["NO_COLOR", "If it is not empty: no colours"],
  ["VISUAL, EDITOR", "The editor for vm edit; else vi"],
];

/** The files that the client uses. */
export const FILES: readonly Entry[] = [
  ["~/.config/virtx/config.toml", "Profiles; see config set"],
  ["~/.cache/virtx/", "Cache for shell completion"],
  ["/run/virtxd/virtxd.sock", "This host's own server"],
];
