// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans the creation or change of a VM's definition, as `vm create` and `vm update` do with a file. */
import { type ApiRequest, requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import type { ClusterCpu, DefinitionVerdict, Whoami } from "../../model/api.gen.ts";
import { withKeptBackupPool } from "../../model/storage/backup_pool.ts";
import { CLUSTER_CPU, withClusterCpu } from "../../model/cluster/cluster_cpu.ts";
import { type FieldIssue, ignoring, VirtxError } from "../../model/error.ts";
import { STACK_FIELD, stackOf, withStack } from "../../model/stack.ts";
import { allDisks, type CustomField, isWritten, type Vmdef } from "../../model/vm.ts";
import { carryOut, type ChangeOptions } from "../changes/change.ts";
import { requireNewName } from "../changes/creation.ts";
import { hostForNewVm } from "../changes/host_choice.ts";
import { lossesOfUpdate } from "../changes/losses.ts";
import { updating, withFreePaths } from "../changes/update.ts";
import { diffDefinitions, type Difference } from "../definition/diff.ts";
import { ExistingVm } from "../definition/existing_vm.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { definitionTree } from "../definition/print.ts";
import { unnamedRemovals } from "../definition/removals.ts";
import {
  type Action,
  diffFields,
  isAwaited,
  requireNone,
  type Site,
  stackToJoin,
  type Step,
  type VmPlan,
} from "./kind.ts";
import { asOfToday, awaitsGroups, networkNeeds, verdictToday } from "./prerequisites.ts";
import { settle } from "./settle.ts";
import { UNKNOWN_MIB, usesNewImage, type VmFile } from "./vm_file.ts";
import { type Handover, handOver } from "../../model/definition/kept_disks.ts";
import { withKnownUserData } from "../changes/cloud_init_input.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { Named } from "../../client/resolve.ts";
import { asTaken, parentOf } from "../../model/definition/new_paths.ts";

export interface VmSite extends Site {
  readonly user: () => Promise<Whoami>;
  readonly cpu: () => Promise<ClusterCpu>;
}

/** The step of a VM that has a file. */
export type VmStep = Step & { readonly vm: VmPlan };

/**
 * @param pinned the UUID of its host, or empty
 * @param avoided paths that its disks should leave free
 */
export function planCreation(
  site: Site,
  name: string,
  file: VmFile,
  pinned: string,
  avoided: readonly string[],
): VmStep {
  const { cluster, directory, stack, newVms } = site;
  const replaces = site.replaced?.vm?.uuid;
  newVms.set(name, crypto.randomUUID());
  const reserved = [...avoided, ...file.kept.map(({ path }) => path)];
  const handover = (taken: Iterable<string>): Handover =>
    handOver(withStack(file.read({ name, taken: [...taken, ...reserved] }), stack), file.kept);
  const define = (taken: Iterable<string>): Vmdef => handover(taken).def;
  const { def, host: withDisks, disks: kept } = handover([]);
  pinned ||= withDisks;
  const plan: VmPlan = { now: undefined, def, inherited: new Set() };
  if (!def.relaxed_limits) requireNewName(name);

  // The check corrects the paths in this list.
  const changes: Difference[] = [
    ...shownAsNew(site, def),
    ...kept.map(({ label, path }) => ({ field: `kept disk ${label}`, before: "", after: path })),
  ];

  /** Chooses the host, and paths that are free. */
  const prepare = async (isEarly: boolean): Promise<[ApiRequest, () => Promise<DefinitionVerdict>]> => {
    const isChosen = pinned !== "" || directory.hosts.length === 1;
    const host = isChosen
      ? pinned
      : (await hostForNewVm(cluster, asOfToday(site, def), replaces))?.host ?? "";
    const creating = (vmdef: Vmdef): ApiRequest =>
      requestFor("POST /vms", { body: { vmdef, host }, query: { replaces } });
    const verdicts = new Map<string, Promise<DefinitionVerdict>>();
    const judge = (def: Vmdef): Promise<DefinitionVerdict> =>
      verdicts.getOrInsertComputed(
        JSON.stringify(def),
        () => isEarly ? verdictToday(site, def, creating, plan.inherited) : cluster.verdictOn(creating(def)),
      );
    const taken = await takenPaths(undefined, define, judge);
    const final = define(taken);
    if (isEarly) warnOfLeftDisks(site, taken, [final]);
    const corrected = new Map(shownAsNew(site, final).map((change) => [change.field, change]));
    for (const [at, change] of changes.entries()) changes[at] = corrected.get(change.field) ?? change;
    return [creating(final), () => judge(final)];
  };
  const create: Action = async (options) => {
    if (usesNewImage(site, def)) await file.refresh();
    const [request] = await prepare(false);
    await untilInherited(plan, request, options);
    const outcome = await carryOut({
      ...request,
      vm: { uuid: "", name },
      title: `Creating ${name}`,
      done: (uuid, warning) => {
        newVms.set(name, String(uuid));
        return `created${warning && `; ${warning}`}`;
      },
      begun: "",
    }, options);
    await growKeptDisks(site, { uuid: newVms.get(name) ?? "", name }, kept, options);
    return outcome;
  };
  const check = async (): Promise<void> => {
    directory.requireComplete(name);
    const [, verdict] = await prepare(true);
    requireFit(site, await verdict(), name, file);
  };
  return {
    action: "create",
    changes,
    host: pinned,
    owner: "",
    vm: plan,
    needs: networkNeeds(def),
    check,
    phases: { create },
  };
}

/** A host only resizes a disk that is attached. If this fails, the next run finds the difference. */
async function growKeptDisks(
  { cluster, input }: Site,
  vm: Named,
  kept: Handover["disks"],
  options: ChangeOptions,
): Promise<void> {
  if (kept.every(({ size, wantedMiB }) => size >= wantedMiB)) return;
  await settle(
    async () => await ifAnswered(cluster.whereabouts(vm.uuid)) !== undefined,
    options.context.signal,
  );
  const read = await cluster.sizedVm(vm.uuid);
  const [osdisk = read.def.osdisk, ...disks] = allDisks(read.def).map((disk) => ({
    ...disk,
    size: Math.max(disk.size, kept.find(({ path }) => path === disk.path)?.wantedMiB ?? 0),
  }));
  await carryOut(updating(vm, read, { ...read.def, osdisk, disks }, input, false), options);
}

/** Only those who may change a VM can compare its user-data. Others still see the rest of its drift. */
async function withComparedUserData(site: Site, read: VmDetails, def: Vmdef): Promise<Vmdef> {
  const compared = await withKnownUserData(site.cluster, read, def).catch(ignoring("denied"));
  if (compared) return compared;
  site.warn("user-data is not compared for VMs that you may not change");
  return { ...def, user_data: read.def.user_data };
}

/**
 * Names the files that new disks have made way for. Whoever declares a removed disk again may expect its
 * data, but a path does not prove whose data it is.
 */
function warnOfLeftDisks(
  { warn }: Site,
  taken: ReadonlySet<string>,
  defs: readonly [Vmdef, ...Vmdef[]],
): void {
  const own = new Set(defs.flatMap((def) => allDisks(def).map(({ path }) => path)));
  for (const path of taken.difference(own)) {
    if (path === asTaken(parentOf(path))) continue; // a pool, not a file
    warn(
      `vm/${
        defs[0].name
      } gets a new disk, not the existing ${path}; to attach that, give its path and no size`,
    );
  }
}

function shownAsNew(site: Site, def: Vmdef): Difference[] {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    disk.size === UNKNOWN_MIB && isAwaited(site, `image/${disk.image}`) ? { ...disk, size: 0 } : disk
  );
  return diffFields({ name: def.name }, definitionTree({ ...def, osdisk, disks }));
}

/** @param inherited see {@link VmPlan} */
export async function planUpdate(
  site: VmSite,
  read: VmDetails,
  file: VmFile,
  inherited: Set<string> = new Set(),
): Promise<VmStep> {
  const { def: old, def: { name }, uuid } = read,
    vm = { uuid, name },
    existing = new ExistingVm(old, {}, read.former_paths);
  const owner = stackOf(name, old.custom), stack = stackToJoin(site, false, owner) ?? owner;
  const scopeField = (await site.user()).scope?.custom?.name;
  // The order of custom fields is no drift. New ones, at -1, go last.
  const rank = ({ name }: CustomField): number => old.custom.findIndex((field) => field.name === name) >>> 0;
  let avoided: ReadonlySet<string> = new Set();
  const define = async (taken: ReadonlySet<string>): Promise<Vmdef> => {
    avoided = taken;
    const written = withKeptBackupPool(file.read({ taken, old, existing }), old);
    const own = withStack(written, stack).custom;
    const kept = old.custom.filter(({ name }) =>
      (name === scopeField || name === STACK_FIELD) && own.every((field) => field.name !== name)
    );
    const def = { ...written, custom: [...own, ...kept].sort((a, b) => rank(a) - rank(b)) };
    const cpu = def.cpudef.model === CLUSTER_CPU ? await site.cpu() : undefined;
    return cpu?.model === old.cpudef.model ? withClusterCpu(def, cpu) : def;
  };
  const resolve = async (): Promise<Vmdef> =>
    await withComparedUserData(site, read, await withFreePaths({ ...site, vm, read }, define));
  const def = read.reason === "host_away" ? withSizesOf(old, await resolve()) : await resolve();
  warnOfLeftDisks(site, avoided.difference(new Set(read.former_paths?.map(({ path }) => path))), [def, old]);
  for (const [note, ignored] of existing.notes) site.warn(`vm/${name}: ${note}`, ignored);
  const plan: VmPlan = { now: read, def, inherited };
  const changes = [...diffDefinitions(old, def, site.audience)];
  const common = { changes, uuid, host: read.host, owner: owner ?? "", vm: plan, needs: networkNeeds(def) };
  if (changes.length === 0) return { ...common, action: "none", phases: {} };
  const removals = unnamedRemovals(old, def, {}), loss = removals.find(({ losesData }) => losesData);
  if (loss) {
    throw new VirtxError(
      "conflict",
      `the guest would lose ${loss.what}; if you mean that, use virtx vm update`,
    );
  }
  const replacing = (def: Vmdef): ReturnType<typeof updating> =>
    updating(vm, plan.now ?? read, def, site.input, false);
  const change: Action = async (options) => {
    const request = replacing(usesNewImage(site, def) ? await file.refresh().then(resolve) : def);
    if (read.tag) await untilInherited(plan, request, options);
    return await carryOut(request, options);
  };
  const losses: string[] = [];
  const check = async (): Promise<void> => {
    if (!read.tag) return; // a host without ETags would ignore dry_run
    const verdict = await verdictToday(site, def, replacing, inherited);
    requireFit(site, verdict, name, file);
    if (!verdict.losses?.length || awaitsGroups(site)) return;
    // That verdict also counts what the ETag of the real request covers.
    losses.push(...await lossesOfUpdate(site.cluster, replacing(asOfToday(site, def))));
  };
  return {
    ...common,
    action: "update",
    removes: removals.map(({ what }) => what),
    losses,
    check,
    phases: { change },
  };
}

/** Disks that only the VM's own host can measure count as unchanged while that is away. */
function withSizesOf(old: Vmdef, def: Vmdef): Vmdef {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) => {
    const same = allDisks(old).find(({ path }) => path === disk.path);
    return same?.size === 0 && isWritten(same) ? { ...disk, size: 0, prov: same.prov } : disk;
  });
  return { ...def, osdisk, disks };
}

/** The VM's host may learn later than ours that another VM has given an address up. */
async function untilInherited(
  { inherited }: VmPlan,
  request: ApiRequest,
  { cluster, context }: ChangeOptions,
): Promise<void> {
  if (inherited.size === 0) return;
  await settle(async () => {
    const { obstacles = [] } = await cluster.verdictOn(request).catch(ignoring("invalid", "conflict")) ?? {};
    return !obstacles.some(({ field }) => inherited.has(field.replace(/^vmdef\./, "")));
  }, context.signal);
}

function requireFit(
  { warn }: Site,
  { obstacles, warnings, steps = [] }: DefinitionVerdict,
  name: string,
  { fields }: VmFile,
): void {
  const inFile = ({ field, message }: FieldIssue): FieldIssue => ({
    field: field.replace(/^vmdef\.?/, "").replace(/^cpudef/, "cpus").replace(
      /^(?:osdisk|disks\[(\d+)\])/,
      (same, at = -1) => fields.osdisk ? same : `disks[${Number(at) + 1}]`,
    ),
    message,
  });
  requireNone(obstacles.map(inFile));
  for (const { field, message } of warnings.map(inFile)) warn(`vm/${name}: ${`${field} ${message}`.trim()}`);
  for (const { what, when } of steps) if (when !== "now") warn(`vm/${name}: at the next start: ${what}`);
}
