// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans the creation or change of a VM's definition, as `vm create` and `vm update` do with a file. */
import { type ApiRequest, requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import type { ClusterCpu, Whoami } from "../../model/api.gen.ts";
import { CLUSTER_CPU, withClusterCpu } from "../../model/cluster/cluster_cpu.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { STACK_FIELD, stackField, stackOf } from "../../model/stack.ts";
import { allDisks, type CustomField, isWritten, type Vmdef } from "../../model/vm.ts";
import { carryOut, type ChangeOptions } from "../changes/change.ts";
import { requireNewName } from "../changes/creation.ts";
import { hostForNewVm } from "../changes/host_choice.ts";
import type { Outcome } from "../changes/outcome.ts";
import { updating, withFreePaths } from "../changes/update.ts";
import { diffDefinitions } from "../definition/diff.ts";
import { ExistingVm } from "../definition/existing_vm.ts";
import { definitionFromFlags } from "../definition/flags.ts";
import { takenPaths } from "../../model/definition/free_paths.ts";
import { definitionTree } from "../definition/print.ts";
import { readDefinition } from "../definition/read.ts";
import { unnamedRemovals } from "../definition/removals.ts";
import { diffFields, type Fields, requireNone, type Site, stackToJoin, type Step } from "./kind.ts";

export interface VmSite extends Site {
  readonly user: () => Promise<Whoami>;
  readonly cpu: () => Promise<ClusterCpu>;
}

export function planCreation(site: Site, name: string, fields: Fields, hostName?: string): Step {
  const { cluster, directory, stack, newVms } = site;
  newVms.set(name, crypto.randomUUID());
  const define = (taken: Iterable<string>): Vmdef =>
    withStack(definitionFromFlags({}, readDefinition(fields, name, { name, taken })), stack);
  const def = define([]);
  requireNewName(name);
  directory.requireComplete(name);
  const pinned = hostName && directory.hosts.find((host) => [host.name, host.uuid].includes(hostName))?.uuid;
  if (hostName && !pinned) requireNone([{ field: "host", message: "must be a host of the cluster" }]);
  const request = async (): Promise<ApiRequest> => {
    const host = pinned || ((await hostForNewVm(cluster, def))?.host ?? "");
    const creating = (vmdef: Vmdef): ApiRequest => requestFor("POST /vms", { body: { vmdef, host } });
    const taken = await takenPaths(
      undefined,
      define,
      async (def) => (await cluster.verdictOn(creating(def))).obstacles,
    );
    return creating(define(taken));
  };
  const create = async (options: ChangeOptions): Promise<Outcome> =>
    await carryOut({
      ...await request(),
      vm: { uuid: "", name },
      title: `Creating ${name}`,
      done: (uuid, warning) => {
        newVms.set(name, String(uuid));
        return `created${warning && `; ${warning}`}`;
      },
      begun: "",
    }, options);
  return {
    action: "create",
    changes: diffFields({ name }, definitionTree(def)),
    takes: exclusive(def),
    check: async () => await requireFit(site, await request(), name, fields),
    phases: { create },
  };
}

export async function planUpdate(site: VmSite, read: VmDetails, fields: Fields): Promise<Step> {
  const { def: old, def: { name }, uuid } = read, vm = { uuid, name }, existing = new ExistingVm(old, {});
  const owner = stackOf(name, old.custom), stack = stackToJoin(site, false, owner) ?? owner;
  const scopeField = (await site.user()).scope?.custom?.name;
  // The order of custom fields is no drift. New ones, at -1, go last.
  const rank = ({ name }: CustomField): number => old.custom.findIndex((field) => field.name === name) >>> 0;
  const def = await withFreePaths({ ...site, vm, read }, async (taken) => {
    const written = definitionFromFlags({}, readDefinition(fields, name, { taken, old, existing }), old);
    const own = withStack(written, stack).custom;
    const kept = old.custom.filter(({ name }) =>
      (name === scopeField || name === STACK_FIELD) && own.every((field) => field.name !== name)
    );
    const def = { ...written, custom: [...own, ...kept].sort((a, b) => rank(a) - rank(b)) };
    const cpu = def.cpudef.model === CLUSTER_CPU ? await site.cpu() : undefined;
    return cpu?.model === old.cpudef.model ? withClusterCpu(def, cpu) : def;
  });
  for (const note of existing.notes) site.warn(`vm/${name}: ${note}`);
  const changes = diffDefinitions(old, def);
  if (changes.length === 0) return { action: "none", changes, phases: {} };
  const removals = unnamedRemovals(old, def, {}, false), loss = removals.find(({ losesData }) => losesData);
  if (loss) {
    throw new VirtxError(
      "conflict",
      `the guest would lose ${loss.what}; if you mean that, use virtx vm update`,
    );
  }
  const change = updating(vm, read, def, site.input, false), had = exclusive(old);
  return {
    action: "update",
    changes,
    removes: removals.map(({ what }) => what),
    takes: exclusive(def).filter((what) => !had.includes(what)),
    // A host without ETags would ignore dry_run.
    check: async () => read.tag && await requireFit(site, change, name, fields),
    phases: { change: (options) => carryOut(change, options) },
  };
}

/** Only apply decides the stack, not a custom field in a file. */
export function withStack(def: Vmdef, stack: string | undefined): Vmdef {
  const custom = def.custom.filter(({ name }) => name !== STACK_FIELD);
  return { ...def, custom: stack === undefined ? custom : [...custom, stackField(stack, def.name)] };
}

function exclusive(def: Vmdef): readonly string[] {
  return [
    ...allDisks(def).filter(isWritten).map(({ path }) => `disk ${path}`),
    ...def.nets.filter(({ mac }) => mac).map(({ mac }) => `MAC address ${mac}`),
  ];
}

async function requireFit(
  { cluster, warn }: Site,
  request: ApiRequest,
  name: string,
  fields: Fields,
): Promise<void> {
  const { obstacles, warnings, steps = [] } = await cluster.verdictOn(request);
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
