// SPDX-License-Identifier: GPL-2.0-or-later
import type { Catalogue, Command, Flag } from "../../../lib/cli/core/command.ts";
import type { Alias } from "../../../lib/cli/parse/aliases.ts";
import { parse } from "../../../lib/cli/parse/parse.ts";
import { must } from "../../../scripts/command.ts";

/** What the parsers of a release accepted. Words are separated by spaces. */
export interface CommandLines {
  /** The shortest form of each client command, and what may follow it. */
  readonly client: Readonly<Record<string, readonly string[]>>;
  /** What may follow any client command. */
  readonly common: readonly string[];
  /** Command lines in the spelling of the prototype. */
  readonly aliases: readonly string[];
  /** Command lines of `virtxd init` and its siblings. */
  readonly setup: readonly string[];
  readonly exitCodes: Readonly<Record<string, number>>;
}

/** Reads the command tables in the source directory of a release. */
export async function recordCommandLines(source: string, executable: string): Promise<CommandLines> {
  const load = (path: string) => import(`${source}/lib/cli/${path}`);
  const { CLI_FEATURES } = await load("../features/cli.ts");
  const catalogue: Catalogue = (await load("commands/catalogue.ts")).catalogueOf(CLI_FEATURES);
  const aliases: readonly Alias[] = (await load("parse/aliases.ts")).ALIASES;
  const parser = await load("parse/parse.ts");
  const isAccepted = (line: string) => parser.parse(line.split(" "), catalogue).kind === "run";
  return {
    client: Object.fromEntries(catalogue.all.flatMap(formsOf)),
    common: (await load("commands/common.ts")).COMMON_FLAGS.flatMap(spellingsOf),
    aliases: aliases.flatMap(({ from, flags }) =>
      ["", ...Object.keys(flags)].flatMap((flag) =>
        ["", " 1", " 1 1"].map((rest) => [...from, flag].join(" ").trim() + rest).find(isAccepted) ?? []
      )
    ),
    setup: await setupLines(source, executable),
    exitCodes: (await load("core/exit_code.ts")).ExitCode,
  };
}

/**
 * The recorded client command lines that a catalogue refuses, or whose values it drops. A common flag that
 * all commands refuse is listed once, by itself.
 */
export function brokenLines({ client, common, aliases }: CommandLines, catalogue: Catalogue): string[] {
  const isBroken = (line: string): boolean => {
    const request = parse(line.split(" "), catalogue);
    if (request.kind !== "run") return request.kind !== "help" || !/ (-h|--help)$/.test(line);
    const isRepeated = / (--\S+) \1$/.test(line);
    return isRepeated && !request.command.flags?.some(({ name }) => request.input.count(name) === 2);
  };
  const commands = Object.keys(client);
  const own = Object.entries(client).flatMap(([command, endings]) =>
    ["", ...endings].map((ending) => `${command} ${ending}`.trim())
  );
  const ofCommonFlags = common.flatMap((flag) => {
    const broken = commands.map((command) => `${command} ${flag}`).filter(isBroken);
    return broken.length === commands.length ? [flag] : broken;
  });
  return [...[...own, ...aliases].filter(isBroken), ...ofCommonFlags];
}

function formsOf({ path, arguments: all = [], flags = [] }: Command): [string, string[]][] {
  const required = all.filter(({ optional }) => !optional).map(({ choices }) => choices?.[0] ?? "x");
  const optional = all.filter(({ optional }) => optional).map(({ choices }) => choices?.[0] ?? "x");
  const longest = [...optional, ...all.at(-1)?.many ? ["x"] : []].join(" ");
  const otherChoices = all.flatMap(({ choices = [] }, at) =>
    choices.slice(1).map((choice) => [...path, ...[...required, ...optional].with(at, choice)].join(" "))
  );
  return [
    [[...path, ...required].join(" "), [...longest ? [longest] : [], ...flags.flatMap(spellingsOf)]],
    ...otherChoices.map((line): [string, string[]] => [line, []]),
  ];
}

function spellingsOf(
  { name, short, value, choices, synonyms, numbers, repeat }: Flag,
): string[] {
  const values = value === undefined
    ? [""]
    : [...choices ?? ["x"], ...synonyms?.keys() ?? [], ...numbers ? ["1"] : []].map((one) => `=${one}`);
  return [
    ...values.map((one) => `--${name}${one}`),
    ...short ? [`-${short}${values[0]}`] : [],
    ...repeat ? [`--${name}${values[0]} --${name}${values[0]}`] : [],
  ];
}

/** These commands have no table, so the flags in their help are tried on their parsers. */
async function setupLines(source: string, executable: string): Promise<string[]> {
  const { parseSetupArguments } = await import(`${source}/lib/setup/setup_arguments.ts`);
  const { parseDoctorArguments } = await import(`${source}/lib/doctor/doctor.ts`);
  const isAccepted = (line: string) => {
    const [command, ...args] = line.split(" ");
    const request = command === "doctor" ? parseDoctorArguments(args) : parseSetupArguments(command, args);
    return request.kind !== "mistake";
  };
  const lines: string[] = [];
  for (const command of ["init", "join virt1 -", "leave", "install", "recover", "doctor"]) {
    const help = await must([executable, command.split(" ")[0] ?? "", "--help"]);
    for (const flag of new Set(["", ...help.match(/(?<=[\s[])--?[a-z][a-z-]*/g) ?? []])) {
      const line = ["", " 192.0.2.1", " 2", " json"].map((value) => `${command} ${flag}`.trim() + value)
        .find(isAccepted);
      if (line !== undefined) lines.push(line);
    }
  }
  return lines;
}
