// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { Vmdef } from "../../model/vm.ts";
import { reasonOf } from "../../posix/reason.ts";
import type { Input } from "../core/input.ts";
import type { DefinitionFlags } from "../definition/flags.ts";
import { formatOf } from "../definition/format.ts";
import { parseDefinition } from "../definition/parse.ts";
import type { ReadOptions } from "../definition/read.ts";

/** The flags that describe a definition. */
export function definitionFlags(input: Input): DefinitionFlags {
  return {
    name: input.string("name"),
    cpus: input.string("cpus"),
    cpuModel: input.string("cpu-model"),
    maxCpus: input.string("max-cpus"),
    memory: input.string("memory"),
    maxMemory: input.string("max-memory"),
    cdrom: input.string("cdrom"),
    os: input.string("os"),
    description: input.string("description"),
    hugepages: input.flag("hugepages") ? true : undefined,
    numaPlacement: input.flag("numa-placement") ? true : undefined,
    firmware: input.string("firmware"),
    disk: input.strings("disk"),
    net: input.strings("net"),
    vlan: input.string("vlan"),
    genid: input.string("genid"),
    onIoError: input.string("on-io-error"),
    watchdog: input.string("watchdog"),
    custom: input.strings("custom"),
    removeDisk: input.strings("remove-disk"),
    removeNet: input.strings("remove-net"),
    removeCustom: input.strings("remove-custom"),
  };
}

/** Whether any of these flags was given. */
export function hasAny(flags: DefinitionFlags): boolean {
  return Object.values(flags).some((value) => Array.isArray(value) ? value.length > 0 : value !== undefined);
}

/**
 * Reads the definition from the file that --file or the argument names. Returns undefined if there is none.
 * @throws VirtxError invalid, with everything that is wrong
 */
export async function definitionFile(input: Input, options: ReadOptions = {}): Promise<Vmdef | undefined> {
  const named = [input.string("file"), input.argument("file")].filter((path) => path !== undefined);
  const [path] = named;
  if (path === undefined) return undefined;
  if (named.length > 1) throw new VirtxError("invalid", "Name one file: by --file, or as an argument");
  const text = await readText(path, /[./]/.test(path) ? "" : `; a VM of that name is made by --name ${path}`);
  return await parseDefinition(text, formatOf(path, text), path === "-" ? "standard input" : path, options);
}

/**
 * Reads a file, or standard input if the path is "-".
 * @param hint is added to the message if there is no such file
 * @throws VirtxError invalid
 */
export async function readText(path: string, hint = ""): Promise<string> {
  try {
    return path === "-" ? await new Response(Deno.stdin.readable).text() : await Deno.readTextFile(path);
  } catch (error) {
    const missing = error instanceof Deno.errors.NotFound;
    const why = missing ? `there is no such file${hint}` : reasonOf(error);
    throw new VirtxError("invalid", `Cannot read ${JSON.stringify(path)}: ${why}`, { cause: error });
  }
}
