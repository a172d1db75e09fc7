// SPDX-License-Identifier: GPL-2.0-or-later
import { parse, stringify, TomlError } from "smol-toml";
import { errorMessage } from "../model/error.ts";
import { didYouMean } from "../model/suggest.ts";
import {
  type Config,
  DEFAULT_CONFIG_PATH,
  RETIRED_SETTING,
  SETTING_NAMES,
  type SettingName,
  settingOf,
  spellings,
} from "./settings.ts";

/** The prefix of virtxd's environment variables. Unknown ones with it are errors. */
const PREFIX = "VIRTXD_";
/** The path of the configuration file. It cannot be set in the file itself. */
const CONFIG_VARIABLE = `${PREFIX}CONFIG`;

export type Source = "flag" | "environment" | "file" | "default";

/** The source of a value. */
export interface Origin {
  readonly source: Source;
  /** The flag, the variable, or `file:line:column`. */
  readonly where: string;
}

export interface Problem extends Origin {
  readonly message: string;
}

/** The configuration is invalid. Lists all problems. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";

  constructor(readonly problems: readonly Problem[]) {
    super(problems.map(({ where, message }) => `${where}: ${message}`).join("\n"));
  }
}

/** The effective configuration. */
export interface ResolvedConfig {
  readonly values: Config;
  readonly origins: Readonly<Record<SettingName, Origin>>;
  /** What is ignored, each with its place. */
  readonly warnings: readonly string[];
}

/** The values from the command line, as text. Those of a repeated flag are joined by commas. */
export interface Flags {
  readonly values: ReadonlyMap<SettingName, string>;
  /** --config */
  readonly config?: string;
  /** Whether the flag of {@link RETIRED_SETTING} was given. */
  readonly hasRetired?: boolean;
}

/**
 * Loads the configuration. Flags take precedence over the environment, then come the file and the defaults.
 *
 * @param env the whole environment. An empty variable counts as unset.
 * @param defaultPath the file that is read if it exists and no other is given
 * @throws ConfigError with all problems
 */
export async function loadConfig(
  flags: Flags,
  env: Readonly<Record<string, string>>,
  defaultPath = DEFAULT_CONFIG_PATH,
): Promise<ResolvedConfig> {
  const loading = new Loading();
  await loading.file(flags.config ?? (env[CONFIG_VARIABLE] || undefined), defaultPath);
  loading.environment(env);
  loading.flags(flags.values);
  if (flags.hasRetired) loading.ignoreRetired(RETIRED_SETTING.flag);
  return loading.result();
}

/** Writes the effective configuration as a configuration file, with the origin of each value. */
export function describeConfig({ values, origins }: ResolvedConfig): string {
  const lines = SETTING_NAMES.map((name) => ({
    assignment: `${spellings(name).key} = ${settingOf(name).type.toToml(values[name])}`,
    origin: origins[name].where,
  }));
  const width = Math.max(...lines.map(({ assignment }) => assignment.length));
  return lines.map(({ assignment, origin }) => `${assignment.padEnd(width)}  # ${origin}\n`).join("");
}

/** Reads all sources, the weakest first, so that later ones replace earlier values. */
class Loading {
  readonly #problems: Problem[] = [];
  readonly #warnings: string[] = [];
  readonly #values: Partial<Record<SettingName, unknown>> = {};
  readonly #origins: Partial<Record<SettingName, Origin>> = {};

  constructor() {
    for (const name of SETTING_NAMES) {
      this.#put(name, settingOf(name).default, { source: "default", where: "default" });
    }
  }

  async file(named: string | undefined, defaultPath: string): Promise<void> {
    const path = named ?? defaultPath;
    let toml: string;
    try {
      toml = await Deno.readTextFile(path);
    } catch (error) {
      if (error instanceof Deno.errors.NotFound && named === undefined) return;
      return this.#problem({ source: "file", where: path }, `cannot be read: ${errorMessage(error)}`);
    }
    let table;
    try {
      table = parse(toml);
    } catch (error) {
      if (!(error instanceof TomlError)) throw error;
      const [reason = ""] = error.message.replace(/^Invalid TOML document: /, "").split("\n");
      return this.#problem({ source: "file", where: `${path}:${error.line}:${error.column}` }, reason);
    }
    const known = new Map(SETTING_NAMES.map((name) => [spellings(name).key, name]));
    for (const [key, value] of Object.entries(table)) {
      const origin: Origin = { source: "file", where: `${path}:${positionOf(key, toml)}` };
      const name = known.get(key);
      if (name !== undefined) this.#read(name, origin, (type) => type.read(value));
      else if (key === RETIRED_SETTING.key) this.ignoreRetired(origin.where);
      else {
        for (const spelled of namesIn(key, value)) {
          const meant = didYouMean(spelled.replaceAll(".", "-"), known.keys());
          this.#problem(origin, `there is no setting ${JSON.stringify(spelled)}${meant}`);
        }
      }
    }
  }

  environment(env: Readonly<Record<string, string>>): void {
    const known = new Map(SETTING_NAMES.map((name) => [spellings(name).variable, name]));
    for (const [variable, value] of Object.entries(env)) {
      if (!variable.startsWith(PREFIX) || variable === CONFIG_VARIABLE || value === "") continue;
      const origin: Origin = { source: "environment", where: variable };
      const name = known.get(variable);
      if (name !== undefined) this.#read(name, origin, (type) => type.fromText(value), value);
      else if (variable === RETIRED_SETTING.variable) this.ignoreRetired(variable);
      else {
        const meant = didYouMean(variable, [...known.keys(), CONFIG_VARIABLE]);
        this.#problem(origin, `there is no setting of this name${meant}`);
      }
    }
  }

  flags(values: ReadonlyMap<SettingName, string>): void {
    for (const [name, value] of values) {
      const origin: Origin = { source: "flag", where: spellings(name).flag };
      this.#read(name, origin, (type) => type.fromText(value), value);
    }
  }

  ignoreRetired(where: string): void {
    this.#warnings.push(`${where}: the setting ${RETIRED_SETTING.key} is ignored; remove it`);
  }

  result(): ResolvedConfig {
    // The constructor has set a value of the right type for each name, and #read only replaces it by one of
    // the same type.
    const values = this.#values as Config;
    const origins = this.#origins as Record<SettingName, Origin>;
    this.#checkListeners(values, origins);
    if (this.#problems.length > 0) throw new ConfigError(this.#problems);
    return { values, origins, warnings: this.#warnings };
  }

  #checkListeners({ listen, socket }: Config, origins: Record<SettingName, Origin>): void {
    if (listen.length > 0 || socket !== null || origins.listen.source === "default") return;
    this.#problem(
      origins.listen,
      "no listen address or socket is configured, so virtxd would be unreachable",
    );
  }

  #read(
    name: SettingName,
    origin: Origin,
    read: (type: ReturnType<typeof settingOf>["type"]) => unknown,
    text?: string,
  ): void {
    const { type } = settingOf(name);
    const value = read(type);
    if (value !== undefined) return this.#put(name, value, origin);
    const subject = text === undefined ? spellings(name).key : JSON.stringify(text);
    this.#problem(origin, `${subject} must be ${type.expected}`);
  }

  #put(name: SettingName, value: unknown, origin: Origin): void {
    this.#values[name] = value;
    this.#origins[name] = origin;
  }

  #problem(origin: Origin, message: string): void {
    this.#problems.push({ ...origin, message });
  }
}

/**
 * The line and column of a key in a TOML text. smol-toml does not return them, but its error for a duplicate
 * key has the position of the second one. So the text is parsed again, with a line before it that defines the
 * key.
 */
function positionOf(key: string, toml: string): string {
  try {
    parse(`${stringify({ [key]: 0 }).trimEnd()}\n${toml}`);
  } catch (error) {
    if (error instanceof TomlError) return `${error.line - 1}:${error.column}`;
    throw error;
  }
  throw new Error(`${JSON.stringify(key)} is not in the text`);
}

/** The names of settings that are grouped in a table, which virtxd does not support: `libvirt.uri`. */
function namesIn(key: string, value: unknown): readonly string[] {
  const inner = typeof value === "object" && !Array.isArray(value) ? Object.entries(value ?? {}) : [];
  return inner.length === 0 ? [key] : inner.flatMap(([name, value]) => namesIn(`${key}.${name}`, value));
}
