// SPDX-License-Identifier: GPL-2.0-or-later
import { parse, stringify, TomlError } from "smol-toml";
import { parseEndpoint } from "../../client/endpoint.ts";
import { VirtxError } from "../../model/error.ts";
import { didYouMean } from "../../model/suggest.ts";
import { parentOf } from "../../posix/local_path.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { reasonOf } from "../../posix/reason.ts";
import { OBJECT, TEXT, TEXTS } from "../../std/fields.ts";

/** The servers of a cluster. */
export interface Profile {
  /** As the user wrote them. They are tried in turn. */
  readonly servers: readonly string[];
}

/** The content of the configuration file. */
export interface Profiles {
  /** The profile that is used by default. */
  readonly default: string | undefined;
  readonly profiles: ReadonlyMap<string, Profile>;
}

/**
 * Reads the configuration file. A missing file is empty.
 * @throws VirtxError bad_configuration with the place of the mistake
 */
export async function readProfiles(path: string): Promise<Profiles> {
  let text;
  try {
    text = await readIfAny(path) ?? "";
  } catch (error) {
    throw unusable(`Cannot read "${path}": ${reasonOf(error)}`, error);
  }
  try {
    return interpret(parse(text), path);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [what = ""] = error.message.split("\n");
    throw unusable(`${path}:${error.line}:${error.column}: ${what}`, error);
  }
}

const KEYS = ["default", "profiles"];

function interpret(tree: Readonly<Record<string, unknown>>, path: string): Profiles {
  for (const key of Object.keys(tree)) {
    if (!KEYS.includes(key)) {
      throw unusable(`${path}: there is no key ${JSON.stringify(key)}${didYouMean(key, KEYS)}`);
    }
  }
  const fallback = TEXT.read(tree.default), profiles = OBJECT.read(tree.profiles ?? {});
  if (fallback === undefined && tree.default !== undefined) {
    throw unusable(`${path}: default must be a profile's name`);
  }
  if (profiles === undefined) throw unusable(`${path}: profiles must be a table`);
  const found = new Map<string, Profile>();
  for (const [name, profile] of Object.entries(profiles)) found.set(name, readProfile(name, profile, path));
  if (fallback !== undefined && !found.has(fallback)) {
    throw unusable(`${path}: default is ${JSON.stringify(fallback)}, and there is no such profile`);
  }
  return { default: fallback, profiles: found };
}

function readProfile(name: string, profile: unknown, path: string): Profile {
  const { servers, ...others } = OBJECT.read(profile) ?? {};
  const addresses = TEXTS.read(servers) ?? [];
  if (addresses.length === 0) {
    throw unusable(`${path}: profiles.${name} must have servers, a list of at least one address`);
  }
  for (const key of Object.keys(others)) {
    throw unusable(`${path}: profiles.${name}: there is no key ${JSON.stringify(key)}`);
  }
  for (const address of addresses) parseEndpoint(address);
  return { servers: addresses };
}

function unusable(message: string, cause?: unknown): VirtxError {
  return new VirtxError("bad_configuration", message, { cause });
}

/** The profile with that name. @throws VirtxError bad_configuration if there is none */
export function profileOf({ profiles }: Profiles, name: string, path: string): Profile {
  const profile = profiles.get(name);
  if (profile !== undefined) return profile;
  const existing = profiles.size === 0 ? "has no profiles" : `has ${[...profiles.keys()].join(", ")}`;
  throw unusable(`There is no profile ${JSON.stringify(name)}: ${path} ${existing}`);
}

/** The text of the configuration file. */
export function printProfiles({ default: fallback, profiles }: Profiles): string {
  const tree = {
    ...(fallback !== undefined && { default: fallback }),
    profiles: Object.fromEntries(
      [...profiles].map(([name, { servers }]) => [name, { servers: [...servers] }]),
    ),
  };
  return stringify(tree);
}

/** Writes the configuration file. Only this user can read it. */
export async function writeProfiles(path: string, profiles: Profiles): Promise<void> {
  const { UserFiles } = await import("../../posix/user_files.ts");
  using files = UserFiles.open();
  files.makeDirectory(parentOf(path));
  files.replace(path, printProfiles(profiles));
}
