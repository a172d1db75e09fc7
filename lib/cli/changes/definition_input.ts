// SPDX-License-Identifier: GPL-2.0-or-later
import { presetFlags } from "../../client/defaults.ts";
import { BACKUP_FIELDS } from "../../model/storage/backup.ts";
import type { Preset } from "../../model/definition/defaults.ts";
import { damagedKeyProblem } from "../../model/definition/ssh_key.ts";
import { VirtxError } from "../../model/error.ts";
import { START_FIELDS } from "../../model/definition/start_order.ts";
import type { CloudInit, Vmdef } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import { once } from "../../std/once.ts";
import type { Context } from "../core/command.ts";
import { isCompat } from "../core/compat.ts";
import { Input } from "../core/input.ts";
import type { Library } from "../definition/base.ts";
import { unlessEmpty } from "../../model/definition/cloud_init.ts";
import type { DefinitionFlags } from "../definition/flags.ts";
import { formatOf } from "../definition/format.ts";
import { HARDWARE_FLAGS, type HardwareFlags } from "../definition/hardware.ts";
import { macOf } from "../definition/nets.ts";
import { parseDefinition } from "../definition/parse.ts";
import type { ReadOptions } from "../definition/read.ts";
import { sanitize } from "../output/sanitize.ts";
import { durationOf } from "../output/units.ts";
import { pathOfPool, withPoolPaths } from "./disk_pools.ts";
import { readPublicKeys, readText } from "./text_input.ts";
import { LEASE_FIELD } from "../../model/lease.ts";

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
  const flags = await withPoolPaths(
    { ...plainFlags(input), cloudInit: await cloudInitFlags(input, context, old) },
    context.cluster,
  );
  if (flags.image === undefined && !flags.disk?.some((text) => /\bimage\s*=/.test(text))) return flags;
  const { items: images } = await (await context.cluster()).call("GET /images");
  return { ...flags, imageSizes: new Map(images.map(({ name, size }) => [name, size])) };
}

/** Each flag replaces its field. `none` removes it. */
async function cloudInitFlags(
  input: Input,
  context: Pick<Context, "err">,
  old?: Vmdef,
): Promise<CloudInit | undefined> {
  const list = (flag: string) =>
    input.flag(flag) ? input.strings(flag).filter((one) => one !== "none") : undefined;
  const text = (flag: string) => list(flag) && (list(flag)?.at(-1) ?? "");
  const words = (flag: string) => list(flag)?.flatMap((one) => one.trim().split(/\s*,\s*|\s+/));
  const files = list("ssh-key"), [addresses, gateways] = ["address", "gateway"].map(words);
  if (gateways && gateways.length > 2) {
    throw new VirtxError("invalid", "--gateway can be given once for IPv4 and once for IPv6");
  }
  return unlessEmpty(given({
    user: text("user"),
    ssh_keys: files && await keysIn(files, input, context, old),
    packages: words("package"),
    address: addresses && (addresses[0] ?? ""),
    extra_addresses: addresses?.slice(1),
    gateway: gateways && (gateways[0] ?? ""),
    extra_gateway: gateways && (gateways[1] ?? ""),
    dns: words("dns"),
  }));
}

/** An empty file only gets a warning, unless it would take all keys from a VM. */
async function keysIn(
  files: readonly string[],
  input: Input,
  { err }: Pick<Context, "err">,
  old: Vmdef | undefined,
): Promise<readonly string[]> {
  const isOld = isCompat(input, "0.1", "0.2");
  const keys = await Promise.all(
    files.map((file) => readPublicKeys(file, { mayBeEmpty: true, isLossy: isOld })),
  );
  const losesAll = keys.flat().length === 0 && Boolean(old?.cloud_init?.ssh_keys?.length);
  for (const file of files.filter((_, at) => keys[at]?.length === 0)) {
    const message = `${JSON.stringify(file)} contains no SSH key`;
    if (losesAll && !isOld) throw new VirtxError("invalid", `${message}; --ssh-key none removes all keys`);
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

/** The custom fields that the flags for starts and backups stand for. */
function startFields(input: Input): readonly string[] {
  const delayMs = durationOf(input.string("start-delay"), "--start-delay");
  const fields = given({
    [LEASE_FIELD]: input.string("lease"),
    [START_FIELDS.autostart]: input.string("autostart"),
    [BACKUP_FIELDS.every]: input.string("backup-every"),
    [BACKUP_FIELDS.keep]: input.string("backup-keep"),
    [BACKUP_FIELDS.verify]: input.string("backup-verify"),
    [BACKUP_FIELDS.test]: input.string("backup-test"),
    [BACKUP_FIELDS.pool]: input.string("backup-pool"),
    [START_FIELDS.order]: input.string("start-order"),
    [START_FIELDS.delay]: delayMs && Math.ceil(delayMs / 1_000),
  });
  return Object.entries(fields).map(([name, value]) => `${name}=${value}`);
}

function hardwareFlags(input: Input): HardwareFlags | undefined {
  const named = Object.entries(HARDWARE_FLAGS).filter(([, flag]) => input.flag(flag));
  return named.length > 0
    ? Object.fromEntries(named.map(([key, flag]) => [key, input.strings(flag)]))
    : undefined;
}

/** The flags that need neither the cluster nor a file. */
export function plainFlags(input: Input): DefinitionFlags {
  const fields = startFields(input), names = fields.map((text) => text.replace(/=.*/s, ""));
  return {
    name: input.string("name"),
    cpus: input.string("cpus"),
    cpuModel: input.string("cpu-model"),
    maxCpus: input.string("max-cpus"),
    oneSocket: (input.flag("cpus") || input.flag("max-cpus")) && isCompat(input, "0.1", "0.2") || undefined,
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
    tpm: input.flag("no-tpm") ? false : input.flag("tpm") || undefined,
    secureBoot: input.flag("secure-boot") || undefined,
    networkBoot: input.string("network-boot"),
    hardware: hardwareFlags(input),
    image: input.string("image"),
    custom: [...input.strings("custom"), ...fields],
    customFlags: names.length > 0
      ? new Map(names.map((name) => [name, name.replace("virtx.", "--")]))
      : undefined,
    removeDisk: input.strings("remove-disk"),
    removeNet: input.strings("remove-net").map(macOf),
    removeCustom: input.strings("remove-custom"),
  };
}

/** Whether any of these flags was given. */
export function hasAny(flags: DefinitionFlags): boolean {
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
  const isOld = isCompat(input, "0.1", "0.2");
  const text = await readText(path, {
    isLossy: isOld,
    hint: /[./]/.test(path) || input.flag("name") ? "" : ` (did you mean --name ${path}?)`,
  });
  const library = libraryOf(context);
  return (options) =>
    parseDefinition(text, formatOf(path, text), path === "-" ? "standard input" : path, {
      ...options,
      oneSocket: isOld,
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
    images: once(async () => (await (await cluster()).call("GET /images")).items),
  };
}
