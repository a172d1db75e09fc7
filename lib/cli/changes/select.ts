// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { deletedNames, type Finder, finderFor } from "../../client/directory.ts";
import type { OperationItem } from "../../client/operations.ts";
import { withLatestNames } from "../../client/stored_names.ts";
import { type VmItem, vmNames } from "../../client/vms.ts";
import { operationWord } from "../../client/words.ts";
import type { TrashedVm } from "../../model/api.gen.ts";
import { isNotFound, VirtxError } from "../../model/error.ts";
import { trashKindWords } from "../../model/storage/trash.ts";
import { isUuid } from "../../model/uuid.ts";
import type { Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import { parseSelector } from "./selector.ts";
import { instant } from "../output/human.ts";

/** The VMs that a command is about. */
export interface Selection {
  readonly cluster: Cluster;
  readonly directory: Finder;
  readonly vms: readonly VmItem[];
}

/**
 * Finds the VMs that the arguments name or --selector selects, each once. Tells the user if a selector
 * selects none.
 * @throws VirtxError invalid if there is neither, or both; not_found; conflict if a name is ambiguous
 */
export async function selectVms(context: Context, input: Input): Promise<Selection> {
  const names = input.words("vm");
  const selector = input.flag("selector") ? input.strings("selector").join(",") : undefined;
  if (names.length > 0 && selector !== undefined) {
    throw new VirtxError("invalid", "Specify VMs or --selector, not both");
  }
  if (names.length === 0 && selector === undefined) {
    throw new VirtxError("invalid", "Specify VMs by name or with --selector");
  }
  const cluster = await context.cluster();
  const directory = await finderFor(cluster, names);
  if (selector === undefined) {
    const vms = new Map<string, VmItem>();
    for (const name of names) {
      const vm = await directory.vm(name).catch((error) => {
        const flag = isNotFound(error) && flagMeantBy(name, context, input, directory);
        throw flag ? new VirtxError(error.code, `${error.message}; did you mean --${flag} ${name}?`) : error;
      });
      vms.set(vm.uuid, vm);
    }
    return { cluster, directory, vms: [...vms.values()] };
  }
  const vms = await cluster.vms(await selectorQuery(cluster, input, directory.hosts));
  if (vms.length === 0 && !context.options.quiet) context.err.line(`No VM matches --selector ${selector}.`);
  return { cluster, directory, vms };
}

/** The flag that was probably left out before a word that names no VM. */
function flagMeantBy(
  word: string,
  { catalogue }: Context,
  input: Input,
  { hosts }: Finder,
): string | undefined {
  const flag = catalogue.all.find(({ path }) => path.join(" ") === input.command)?.destinationFlag;
  if (flag === undefined || input.flag(flag)) return undefined;
  const isLikely = flag === "host"
    ? hosts.some(({ name }) => name === word)
    : word === input.words("vm").slice(1).at(-1);
  return isLikely ? flag : undefined;
}

/** The filters of VmList that --selector stands for. None without that flag. */
export async function selectorQuery(
  cluster: Cluster,
  input: Input,
  hosts?: Finder["hosts"],
): Promise<Readonly<Record<string, string>>> {
  const query = input.flag("selector")
    ? parseSelector(input.strings("selector").join(","), (ref) => ref)
    : {};
  return query.host ? { ...query, host: (await cluster.findHost(query.host, hosts)).uuid } : query;
}

/** The most operations that can be listed. Older ones are only found by their whole id. */
const OPERATIONS_MAX = "1000";

/**
 * Finds the ids of the operations that the user names by their ids or unambiguous beginnings of them.
 * @throws VirtxError not_found; conflict if a beginning is ambiguous
 */
export async function selectOperations(
  cluster: Cluster,
  refs: readonly string[],
): Promise<readonly string[]> {
  if (refs.every(isUuid)) return refs;
  const [{ items }, vms] = await Promise.all([cluster.operations({ limit: OPERATIONS_MAX }), cluster.vms()]);
  const vmName = vmNames({ vms });
  const named = items.map((item) => ({ ...item, uuid: item.id, name: item.id }));
  const about = ({ op, vm, state }: OperationItem) => `${operationWord(op)} of ${vmName(vm)}, ${state}`;
  const found = await Array.fromAsync(refs, (ref) => cluster.resolve(ref, named, "operation", { about }));
  return found.map(({ id }) => id);
}

/**
 * Finds the entries of the trash that the user names by their ids, the present or last names of their VMs, or
 * beginnings of either, each once.
 * @throws VirtxError not_found; conflict if a name is ambiguous
 */
export async function selectTrash(
  cluster: Cluster,
  refs: readonly string[],
  items: readonly TrashedVm[],
  { isRestore = false }: { readonly isRestore?: boolean } = {},
): Promise<readonly (TrashedVm & { readonly uuid: string })[]> {
  const vms = await cluster.vms();
  const named = withLatestNames(items, vms).map((item) => ({ ...item, uuid: item.id }));
  const existing = new Set(vms.map(({ uuid }) => uuid));
  const about = (entry: TrashedVm) =>
    `${trashKindWords(entry)}, ${instant(entry.deleted)}; VM ${entry.vm.slice(0, 8)}${
      existing.has(entry.vm) ? " exists" : ""
    }`;
  // The rest of a VM is of no use before the VM is back, and state for kept disks is only meant by its ID.
  const isSecondary = (entry: TrashedVm) =>
    !entry.definition &&
    named.some(({ id, vm, definition }) =>
      vm === entry.vm && id !== entry.id && (entry.kind === "leftover" || definition && !existing.has(vm))
    );
  const found = await Array.fromAsync(refs, (ref) => {
    const elsewhere = async () => {
      const renamed = named.find((_, at) => items[at]?.name === ref);
      if (renamed) return `that VM was renamed to ${JSON.stringify(renamed.name)}`;
      const isVm = vms.some(({ name }) => name === ref) || (await deletedNames(cluster, vms)).includes(ref);
      return isVm ? "that VM has nothing in the trash" : undefined;
    };
    const likely = isRestore ? named.filter((entry) => entry.name === ref && !isSecondary(entry)) : [];
    return cluster.resolve(ref, likely.length === 1 ? likely : named, "trash entry", {
      about,
      elsewhere,
    });
  });
  return [...new Set(found)];
}
