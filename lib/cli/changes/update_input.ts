// SPDX-License-Identifier: GPL-2.0-or-later
import { ifAnswered } from "../../client/optional.ts";
import type { Named } from "../../client/resolve.ts";
import type { VmDetails } from "../../client/vms.ts";
import { CLUSTER_CPU, withClusterCpu } from "../../model/cluster/cluster_cpu.ts";
import { VirtxError } from "../../model/error.ts";
import { withKeptBackupPool } from "../../model/storage/backup_pool.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import type { Context } from "../core/command.ts";
import type { Input } from "../core/input.ts";
import { pathOfDisk } from "../definition/disk_references.ts";
import { ExistingVm } from "../definition/existing_vm.ts";
import { definitionFromFlags } from "../definition/flags.ts";
import { unnamedRemovals, withoutDoneRemovals } from "../definition/removals.ts";
import { sanitize } from "../output/sanitize.ts";
import { definitionFlags, definitionReader, hasAny } from "./definition_input.ts";
import { confirm } from "./prompt.ts";
import { withFreePaths } from "./update.ts";

/** What the file and the flags of `vm update` ask for. */
export interface RequestedUpdate {
  readonly after: Vmdef;
  /** Asks before removing what the file merely leaves out. Returns whether to go on. */
  readonly confirmRemovals: () => Promise<boolean>;
}

/** @throws VirtxError invalid */
export async function requestedUpdate(
  context: Context,
  input: Input,
  vm: Named,
  read: VmDetails,
): Promise<RequestedUpdate> {
  const { def: old } = read;
  const readFile = await definitionReader(input, context);
  const given = await definitionFlags(input, context, old);
  const flags = { ...given, removeDisk: given.removeDisk?.map((name) => pathOfDisk(name, allDisks(old))) };
  if (readFile === undefined && !hasAny(flags)) {
    throw new VirtxError("invalid", `Nothing to change in ${vm.name}: use --file, or flags such as --memory`);
  }
  const existing = new ExistingVm(old, flags, read.former_paths);
  const after = await withFreePaths({ cluster: await context.cluster(), input, vm, read }, async (taken) => {
    const written = await readFile?.({ name: flags.name, taken, old, existing }) ?? old;
    const base = await withTokenField(context, withKeptBackupPool(written, old), old);
    return definitionFromFlags({ ...withoutDoneRemovals(flags, old, base), taken }, base, old);
  });
  for (const note of context.options.quiet ? [] : existing.notes.keys()) context.err.line(sanitize(note));
  const confirmRemovals = async (): Promise<boolean> => {
    const removals = readFile ? unnamedRemovals(old, after, flags) : [];
    if (removals.length === 0) return true;
    const lacks = sanitize(`The file leaves out ${removals.map(({ what }) => what).join(", ")}.`);
    return await confirm(context, `${lacks} Remove from ${sanitize(vm.name)}?`, input.flag("yes"));
  };
  // The host chooses the model. It is looked up here to see whether the VM has it already.
  const cpu = after.cpudef.model === CLUSTER_CPU
    ? await (await context.cluster()).call("GET /placement/cpu")
    : undefined;
  return { after: cpu?.model === old.cpudef.model ? withClusterCpu(after, cpu) : after, confirmRemovals };
}

/** The server adds the custom field of a scoped token to its VMs, so a file need not repeat it. */
async function withTokenField(context: Context, def: Vmdef, old: Vmdef): Promise<Vmdef> {
  const missing = old.custom.filter(({ name }) => !def.custom.some((field) => field.name === name));
  if (missing.length === 0) return def;
  const user = await ifAnswered((await context.cluster()).call("GET /whoami"));
  const field = missing.find(({ name }) => name === user?.scope?.custom?.name);
  return field ? { ...def, custom: def.custom.toSpliced(old.custom.indexOf(field), 0, field) } : def;
}
