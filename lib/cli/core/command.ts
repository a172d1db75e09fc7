// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { ErrorCode } from "../../model/error.ts";
import type { Format } from "../output/format.ts";
import type { Printer } from "../output/printer.ts";
import type { Terminal } from "../output/terminal.ts";
import type { ExitCode } from "./exit_code.ts";
import type { Input } from "./input.ts";
import type { Interrupts } from "./interrupts.ts";
import type { HostDetailSource, VmDetailSource } from "./extra_details.ts";

/** What an argument or the value of a flag names. Completion offers the existing ones. */
export type Kind =
  | "vm"
  | "host"
  | "operation"
  | "trash"
  | "image"
  | "storage"
  | "token"
  | "preset"
  | "address"
  | "file"
  | "word";

/** A positional argument. */
export interface Argument {
  /** As help shows it: "vm". */
  readonly name: string;
  readonly summary: string;
  readonly kind: Kind;
  /** The only values that are allowed. */
  readonly choices?: readonly string[];
  /** Whether it can be given several times. Only the last argument can. */
  readonly many?: boolean;
  /** Whether it can be left out. Only the last argument can. */
  readonly optional?: boolean;
  /** What to say of an unknown flag, which may be meant as a word of this argument. */
  readonly unknownFlagHint?: string;
}

export interface Flag {
  /** Without its dashes: "memory". */
  readonly name: string;
  /** A second name, which help shows first. Code and presets use `name`. */
  readonly alias?: string;
  /** One letter. */
  readonly short?: string;
  /** The value's placeholder in help: "<size>". A flag without one is a switch. */
  readonly value?: string;
  readonly kind?: Kind;
  /** The only values that are allowed. */
  readonly choices?: readonly string[];
  /** Other spellings of values, which are accepted but not shown: `none` for unknown. */
  readonly synonyms?: ReadonlyMap<string, string>;
  /** Whether a number is accepted in place of a choice, as in the prototype's client. */
  readonly numbers?: boolean;
  /** Whether it can be given several times. */
  readonly repeat?: boolean;
  readonly summary: string;
}

export interface Example {
  /** A whole command line that works as it is in the cluster of the tests: "virtx vm list". */
  readonly command: string;
  readonly summary: string;
}

/** Standard verbs for a kind of object, built from its `set` and `list` commands. */
export interface DerivedVerbs {
  /** `create` and `update` run the declaring command, once the list shows whether the object exists. */
  readonly verbs: readonly ("create" | "update" | "list" | "get")[];
  /** As messages call it: "backup job". */
  readonly what: string;
  /** How many of the command's first arguments identify an object; by default 1. The list gets them too. */
  readonly keyLength?: number;
  /** The error if there is no such object. */
  readonly missing: ErrorCode;
  /** Whether `update` resets the settings that it is not given. */
  readonly replaces?: boolean;
  /** The flags that `update` keeps, from the object's record in the list. */
  readonly keptFlags?: (record: Readonly<Record<string, unknown>>) => ReadonlyMap<string, readonly string[]>;
  /** Lists the objects. By default the group's `list` command does. */
  readonly loadList?: () => Promise<Runner>;
}

/** A command as the parser, help, completion, the manual page and the reference need it. */
export interface Command {
  /** The words that name it: ["vm", "list"]. */
  readonly path: readonly string[];
  /** Other names that run it. Guesses that could mean something else are only suggested: parse/foreign.ts. */
  readonly synonyms?: readonly string[];
  /**
   * Why it may take a prefix for a name. "harmless": it loses no data or setting and stops no guest, even on
   * the wrong object. "confirming": it always asks before it does harm. By default it counts as destructive.
   */
  readonly safety?: "harmless" | "confirming";
  /** Puts it into the short help. One-word commands come first there. */
  readonly everyday?: boolean;
  readonly derives?: DerivedVerbs;
  /** The data that it destroys, for a warning in its help: "all data on the LUN". */
  readonly destroys?: string;
  /** One line that begins with a verb, without a full stop. */
  readonly summary: string;
  /** Paragraphs. */
  readonly description?: string;
  readonly arguments?: readonly Argument[];
  readonly flags?: readonly Flag[];
  /** The flag whose value other tools take as a last argument: "host", for `vm migrate web1 virt2`. */
  readonly destinationFlag?: string;
  readonly examples: readonly Example[];
  /** Loads the code that runs it. */
  readonly load: () => Promise<Runner>;
}

/** Asks the user to log in at a server. Returns a token, or undefined if this way is not meant. */
export type LoginMethod = (context: Context, input: Input, anonymous: Cluster) => Promise<string | undefined>;

/** The code of a command. */
export interface Runner {
  /** @throws VirtxError why the command failed */
  run(context: Context, input: Input): Promise<ExitCode>;
}

/** The commands that have the first word of their path in common. */
export interface Noun {
  readonly name: string;
  readonly summary: string;
  readonly commands: readonly Command[];
}

/** All commands of the client. */
export interface Catalogue {
  /** In the order of help. */
  readonly nouns: readonly Noun[];
  /** Commands that are named by one word. */
  readonly general: readonly Command[];
  /** The commands of all nouns, and the general ones. */
  readonly all: readonly Command[];
  /** Flags that every command has. */
  readonly commonFlags: readonly Flag[];
}

/** What the common flags ask for. */
export interface CommonOptions {
  readonly format: Format;
  /** Whether tables have headings. */
  readonly headers: boolean;
  /** Whether to print only results and errors. */
  readonly quiet: boolean;
  /** Time limit of the command, or undefined if there is none. */
  readonly timeoutMs: number | undefined;
}

/** The environment of a command: everything that it needs beside its input. */
export interface Context {
  /** The name that this program was called by: "virtx" or "virtxd". */
  readonly program: string;
  readonly version: string;
  readonly catalogue: Catalogue;
  readonly vmDetailSources: readonly VmDetailSource[];
  readonly loginMethods: readonly LoginMethod[];
  readonly hostDetailSources: readonly HostDetailSource[];
  /** For prose. It is standard error if -o asks for data: only the printer writes that. */
  readonly out: Terminal;
  readonly err: Terminal;
  readonly printer: Printer;
  readonly options: CommonOptions;
  /** Reads an environment variable. */
  readonly env: (name: string) => string | undefined;
  /** For commands that handle Ctrl-C themselves. */
  readonly interrupts: Interrupts;
  /** Aborted by Ctrl-C, or when --timeout has passed. */
  readonly signal: AbortSignal;
  /** UTC milliseconds. */
  readonly now: () => number;
  /** Connects to the cluster. Nothing is sent before the first request. */
  readonly cluster: () => Promise<Cluster>;
  /** Makes the insecure cluster of this host a secure one. Prints each step. */
  readonly secureCluster: () => Promise<void>;
}
