// SPDX-License-Identifier: GPL-2.0-or-later
import { presetFlags } from "../../client/defaults.ts";
import type { Preset } from "../../model/definition/defaults.ts";
import { damagedKeyProblem } from "../../model/definition/ssh_key.ts";
import { VirtxError } from "../../model/error.ts";
import type { CloudInit, Vmdef } from "../../model/vm.ts";
import { once } from "../../std/once.ts";
import type { Context } from "../core/command.ts";
import { Input } from "../core/input.ts";
import type { Library } from "../definition/base.ts";
import type { DefinitionFlags } from "../definition/flags.ts";
import { formatOf } from "../definition/format.ts";
import { parseDefinition } from "../definition/parse.ts";
import type { ReadOptions } from "../definition/read.ts";
import { sanitize } from "../output/sanitize.ts";
import { pathOfPool, withPoolPaths } from "./disk_pools.ts";
import { readPublicKeys, readText } from "./text_input.ts";
import { listFlag, plainCloudInit, plainFlags } from "./plain_flags.ts";
import { userDataFile } from "./cloud_init_input.ts";

/**
 * The flags that describe a definition. The cluster is only asked if they name a pool or an image.
 * @param old the definition of a VM that is changed
 * @throws VirtxError invalid, no_such_pool
 */
export async function definitionFlags(
  input: Input,
  context: Pick<Context, "cluster" | "err">,
  old?: Vmdef,
): Promise<DefinitionFlags> {
  // A command may read its flags several times, to find free paths.
  const warned = new Set<string>();
  const warn = (warning: string): void => {
    if (!warned.has(warning)) context.err.line(sanitize(`warning: ${warning}`));
    warned.add(warning);
  };
  const flags = await withPoolPaths(
    {
      warn,
      ...await withUserDataRead(plainFlags(input), context),
      cloudInit: await cloudInitFlags(input, context, old),
      ...input.flag("password-file") &&
        {
          password: (await readText(input.string("password-file"), { flag: "--password-file" })).replace(
            /\r?\n$/,
            "",
          ),
        },
    },
    context.cluster,
  );
  if (flags.image === undefined && !flags.disk?.some((text) => /\bimage\s*=/.test(text))) return flags;
  const { items: images } = await (await context.cluster()).call("GET /images");
  return { ...flags, imageSizes: new Map(images.map(({ name, size }) => [name, size])) };
}

async function withUserDataRead(
  flags: DefinitionFlags,
  context: Pick<Context, "cluster" | "err">,
): Promise<DefinitionFlags> {
  const path = flags.hardware?.user_data?.at(-1);
  if (path === undefined || path === "none") return flags;
  return { ...flags, hardware: { ...flags.hardware, user_data: [await libraryOf(context).userData(path)] } };
}

async function cloudInitFlags(
  input: Input,
  context: Pick<Context, "err">,
  old?: Vmdef,
): Promise<CloudInit | undefined> {
  const files = listFlag(input, "ssh-key");
  return plainCloudInit(input, files && await keysIn(files, context, old));
}

/** An empty file only gets a warning, unless it would take all keys from a VM. */
async function keysIn(
  files: readonly string[],
  { err }: Pick<Context, "err">,
  old: Vmdef | undefined,
): Promise<readonly string[]> {
  const keys = await Promise.all(
    files.map((file) => readPublicKeys(file, { mayBeEmpty: true })),
  );
  const losesAll = keys.flat().length === 0 && Boolean(old?.cloud_init?.ssh_keys?.length);
  for (const file of files.filter((_, at) => keys[at]?.length === 0)) {
    const message = `${JSON.stringify(file)} contains no SSH key`;
    if (losesAll) throw new VirtxError("invalid", `${message}; --ssh-key none removes all keys`);
    err.line(sanitize(`warning: ${message}`));
  }
  // The rules for definitions cannot tell the new keys of a copy from those of its original.
  for (const [at, file] of files.entries()) {
    const gained = keys[at]?.filter((key) => !old?.cloud_init?.ssh_keys?.includes(key));
    const problem = gained?.map(damagedKeyProblem).find(Boolean);
    if (problem) throw new VirtxError("invalid", `Cannot use ${JSON.stringify(file)}: ${problem}`);
  }
  return keys.flat();
}

/** Whether any of these flags was given. */
export function hasAny({ warn: _, ...flags }: DefinitionFlags): boolean {
  return Object.values(flags).some((value) => Array.isArray(value) ? value.length > 0 : value !== undefined);
}

/**
 * Reads the file that --file or the argument names, if any. It can then be parsed several times, although
 * standard input can only be read once.
 * @throws VirtxError invalid, with everything that is wrong
 */
export async function definitionReader(
  input: Input,
  context: Pick<Context, "cluster" | "err">,
): Promise<((options: ReadOptions) => Promise<Vmdef>) | undefined> {
  const named = [input.string("file"), input.argument("file")].filter((path) => path !== undefined);
  const [path] = named;
  if (path === undefined) return undefined;
  if (named.length > 1) {
    throw new VirtxError("invalid", "Specify the file as an argument or with --file, not both");
  }
  // For an existing VM, --name would be a rename.
  const meant = input.command === "vm update"
    ? " (and no VM has this name)"
    : ` (did you mean --name ${path}?)`;
  const text = await readText(path, {
    hint: /[./]/.test(path) || input.flag("name") ? "" : meant,
  });
  const library = libraryOf(context);
  return (options) =>
    parseDefinition(text, formatOf(path, text), path === "-" ? "standard input" : path, {
      ...options,
      os: input.string("os"),
    }, library);
}

/**
 * The presets, images and pools of the cluster, each read once.
 * @param coming those that apply is about to define
 */
export function libraryOf({ cluster, err }: Pick<Context, "cluster" | "err">, coming?: {
  readonly preset: (name: string) => Preset | undefined;
  readonly poolPath: (name: string) => string | undefined;
}): Library {
  const presets = new Map<string, Promise<DefinitionFlags>>();
  const pools = new Map<string, Promise<string>>();
  const documents = new Map<string, Promise<string>>();
  const warn = (text: string): void => err.line(sanitize(`warning: ${text}`));
  const readPreset = async (name: string): Promise<DefinitionFlags> => {
    const flags = await presetFlags(await cluster(), name, coming?.preset(name));
    const input = new Input(`preset ${name}`, new Map(), flags);
    return { ...plainFlags(input), cloudInit: await cloudInitFlags(input, { err }) };
  };
  const findPool = async (name: string): Promise<string> =>
    coming?.poolPath(name) ?? await pathOfPool(name, await cluster(), "--disk pool");
  return {
    preset: (name) => presets.getOrInsertComputed(name, readPreset),
    poolPath: (name) => pools.getOrInsertComputed(name, findPool),
    userData: (path) => documents.getOrInsertComputed(path, () => userDataFile(path, warn)),
    images: once(async () => (await (await cluster()).call("GET /images")).items),
  };
}
