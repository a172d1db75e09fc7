// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../client/resolve.ts";
import { type ApiRequest, requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import { runstateWord } from "../../client/words.ts";
import type { HaPolicy } from "../../model/api.gen.ts";
import { OFF, stepTowards } from "../../model/cluster/desired_state.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { Runstate } from "../../model/enums.ts";
import { isAway, VirtxError } from "../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { Issues } from "../../model/rules.ts";
import { STACK_FIELD, stackOf, withStack } from "../../model/stack.ts";
import { allDisks, outlivesVm, ownsStorage } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import { once } from "../../std/once.ts";
import { allWarnings, carryOut, type Change } from "../changes/change.ts";
import { placed, startSomewhere } from "../changes/host_choice.ts";
import { requireOvertaken } from "../changes/overtaken.ts";
import { starting, stopping, stoppingWithin, stopWithin } from "../changes/power.ts";
import { trashOf } from "../changes/update.ts";
import { definitionTree } from "../definition/print.ts";
import { durationOf } from "../output/units.ts";
import {
  type Action,
  diffFields,
  type Fields,
  type OpenKind,
  requireNone,
  type Site,
  type Step,
} from "./kind.ts";
import { planCreation, planUpdate, type VmStep } from "./vm_definition.ts";
import { VmFiles } from "./vm_file.ts";
import { policyFields, readVmState, type VmState } from "./vm_state.ts";
import { deletedVms, entryToRestore, planRestore } from "./vm_trash.ts";
import { stepAtRemote } from "./vm_names.ts";
import { deletionWarning } from "../changes/preview.ts";

export function openVms(site: Site): OpenKind {
  const { cluster, directory, input } = site, byName = Map.groupBy(directory.vms, ({ name }) => name);
  const user = once(() => cluster.call("GET /whoami")), cpu = once(() => cluster.call("GET /placement/cpu"));
  const files = new VmFiles(site);
  const trash = once(() => deletedVms(site));
  const patienceMs = durationOf(input.string("force-after"), "--force-after");
  const stop = (vm: Named): Action => {
    const change = (): Change =>
      patienceMs === undefined ? stopping(vm, 0, cluster) : stoppingWithin(patienceMs, vm);
    const act: Action = (options) =>
      patienceMs === undefined ? carryOut(change(), options) : stopWithin(patienceMs, vm, options);
    return Object.assign(act, { change, recover: alreadyIn(OFF, () => vm, "already stopped") });
  };
  // A token for certain hosts has to ask for each VM.
  const protectedVms = once(async () =>
    (await user()).scope?.hosts
      ? undefined
      : new Map((await cluster.call("GET /ha")).vms.map((vm) => [vm.uuid, vm]))
  );
  // The list can lag behind other hosts, so a difference from what is wanted is confirmed.
  const policyOf = async (uuid: string, wanted?: HaPolicy | false): Promise<HaPolicy | undefined> => {
    const all = await protectedVms(), listed = all?.get(uuid)?.policy;
    // A VM from the trash has got its policy back since the list was read.
    const isRestored = site.newVms.values().some((vm) => vm === uuid);
    if (all && !isRestored && (wanted === undefined || isSameData(listed ?? false, wanted))) return listed;
    return (await cluster.call("GET /vms/{uuid}/ha", { uuid }))?.policy;
  };

  async function details(name: string): Promise<VmDetails> {
    const [vm, twin] = byName.get(name) ?? [];
    if (!vm || twin) throw new VirtxError("ambiguous_name", "several VMs have this name; rename one");
    const read = await cluster.sizedVm(vm.uuid);
    if (read.flaw !== "") throw new VirtxError("conflict", `its definition is incomplete: ${read.flaw}`);
    return read;
  }

  /** Skips a VM whose host does not answer. */
  async function unlessAway(name: string, action: Step["action"], task: () => Promise<Step>): Promise<Step> {
    const [listed] = byName.get(name) ?? [];
    if (listed === undefined) return await task();
    const { uuid, host } = listed;
    const skip = (skipped: string): Step => ({ action, uuid, host, changes: [], skipped, phases: {} });
    const known = site.outages.of(host);
    return known ? skip(known) : await task().catch((error) => skip(site.outages.explain(host, error)));
  }

  async function plan(name: string, fields: Fields): Promise<Step> {
    const issues = new Issues();
    const wanted = readVmState(fields, issues);
    const { state: _state, ha: _ha, host: _host, ...written } = fields;
    const pinned = directory.hosts.find(({ name, uuid }) => wanted.host === name || wanted.host === uuid)
      ?.uuid;
    const now = byName.has(name) ? await details(name) : undefined;
    if (wanted.host && !pinned) {
      if (now) site.warn(`vm/${name}: host is ignored, and the cluster has no host "${wanted.host}"`, "host");
      else issues.add("host", "must be a host of the cluster");
    } else if (now && pinned && pinned !== now.host) {
      site.warn(
        `vm/${name}: it stays on ${directory.hostName(now.host)}, since host only places a new VM`,
        "host",
      );
    }
    const planExisting = async (now: VmDetails, inherited?: Set<string>): Promise<VmStep> => {
      const file = await files.open(name, written, now.def);
      return await withState(name, await planUpdate({ ...site, user, cpu }, now, file, inherited), wanted);
    };
    const planMissing = async (): Promise<Step> => {
      const namesakes = (await trash()).get(name) ?? [];
      // So that those can still be restored.
      const avoided = namesakes.flatMap(({ files }) => files.map(({ path }) => path));
      const creation = planCreation(site, name, await files.open(name, written), pinned ?? "", avoided);
      const entry = entryToRestore(site, name, namesakes);
      if (entry === undefined) return await withState(name, creation, wanted);
      return planRestore(site, entry, creation, (restored) => planExisting(restored, creation.vm.inherited));
    };
    const planAway = async (now: VmDetails): Promise<Step> => {
      const why = site.outages.textFor(now.host);
      const step = await planExisting(now).catch(async (error): Promise<Step> => {
        if (!(error instanceof VirtxError) || error.kind !== "invalid") throw error;
        // If the file is valid by itself, the unknown sizes of the disks may be the cause.
        (await files.open(name, written, now.def)).read({ name, old: now.def });
        return { action: "update", uuid: now.uuid, host: now.host, changes: [], phases: {} };
      });
      if (step.action !== "none") return { ...step, skipped: why };
      if (allDisks(now.def).some((disk) => ownsStorage(disk) && disk.size === 0)) {
        site.warn(`${why}, so not all disk sizes of its VMs are compared`);
      }
      return step;
    };
    const step = await (now ? now.reason === "host_away" ? planAway(now) : planExisting(now) : planMissing())
      .catch((error) => {
        if (error instanceof VirtxError && !isAway(error)) requireNone([...error.issues, ...issues.found]);
        throw error;
      });
    requireNone(issues.found);
    return step;
  }

  /** Adds the run state and HA to the step for a definition. */
  async function withState(name: string, step: VmStep, { state, ha }: VmState): Promise<VmStep> {
    const { now } = step.vm;
    if (now?.pending?.length && state !== "stopped") {
      site.warn(`vm/${name}: some changes wait for its next start`);
    }
    const vm = (): Named => ({ name, uuid: now?.uuid ?? site.newVms.get(name) ?? "" });
    const { changes } = step; // not a copy, since the step's check may correct it
    const phases = { ...step.phases };

    // Nothing starts a VM that was off while its host is away. Whether one still runs is unknown.
    const last = byName.get(name)?.[0]?.lastrunstate ?? Runstate.none;
    const isStillOff = now?.reason === "host_away" && OFF.includes(last);
    const runstate = isStillOff ? last : now?.runstate ?? Runstate.poweroff;
    const isUnsettled = runstate === Runstate.none ||
      (runstate === Runstate.migrating && state === "stopped");
    const move = state && (isUnsettled ? "wait" : stepTowards(state, runstate));
    if (move) changes.push({ field: "state", before: now ? runstateWord(runstate) : "", after: state });
    if (move === "stop") phases.stop = stop(vm());
    else if (move) {
      const listed = move === "resume" ? undefined : byName.get(name)?.[0];
      const request = (): Change => {
        if (move === "wait") throw new VirtxError("unavailable", `its state is ${runstateWord(runstate)}`);
        return move === "resume"
          ? change(vm(), requestFor("DELETE /vms/{uuid}/runstate/pause", vm()), "resumed")
          : starting(vm());
      };
      const start: Action = async (options) =>
        await (listed
          ? startSomewhere(listed, request(), { directory, pinned: undefined }, options)
          : carryOut(request(), options));
      phases.start = Object.assign(start, {
        change: () => listed ? placed(request(), directory.hostName) : request(),
        recover: alreadyIn([Runstate.running], vm, "already running"),
      });
    }

    const policy = now && ha !== undefined ? await policyOf(now.uuid, ha) : undefined;
    const haChanges = diffFields(policy && policyFields(policy), ha ? policyFields(ha) : undefined, "ha");
    const protecting = (): Change =>
      ha
        ? change(vm(), requestFor("PUT /vms/{uuid}/ha", { ...vm(), body: ha }), "HA enabled")
        : change(vm(), requestFor("DELETE /vms/{uuid}/ha", vm()), "HA disabled");
    // The other changes may be what makes it fit for HA.
    const check = changes.length === 0 && haChanges.length > 0
      ? () => cluster.dryRun(protecting())
      : step.check;
    if (haChanges.length > 0) {
      phases[ha ? "protect" : "release"] = (options) => carryOut(protecting(), options);
    }
    changes.push(...haChanges);
    const action = now && changes.length > 0 ? "update" : step.action;
    return { ...step, action, changes, phases, check };
  }

  async function planDeletion(name: string): Promise<Step> {
    const now = await details(name);
    const { uuid, def, host, runstate } = now;
    const vm = { uuid, name };
    const common = {
      action: "delete",
      uuid,
      host,
      vm: { now, def: undefined, inherited: new Set<string>() },
    } as const;
    if (now.reason === "host_away") {
      return { ...common, changes: [], skipped: site.outages.textFor(host), phases: {} };
    }
    const disks = allDisks(def).filter((disk) => ownsStorage(disk) && !outlivesVm(disk)).map(({ path }) =>
      path
    );
    const { hours } = await cluster.call("GET /trash", { query: { host } });
    const lost = hours > 0
      ? disks.find((path) => !isBelow(path, IMAGES_ROOT) && !inNetworkPool(path))
      : "anything";
    if (lost) throw new VirtxError("conflict", `the trash cannot hold ${lost}; use virtx vm delete`);
    const deleting: Change = {
      ...change(
        vm,
        requestFor("DELETE /vms/{uuid}", { uuid, body: { deletestorage: true, pruned: true } }),
        "",
      ),
      done: (result, warning) =>
        [`deleted${trashOf(result, "it can be restored")}`, ...allWarnings(result, warning)].join("; "),
    };
    const isOff = OFF.includes(runstate);
    return {
      ...common,
      changes: diffFields({ state: runstateWord(runstate), disks }, undefined),
      // The host refuses a protected VM in any state, so its guest is not stopped in vain.
      async check() {
        await cluster.dryRun(
          isOff || def.deletion_protection
            ? deleting
            : stopping(vm, patienceMs === undefined ? 0 : 1, cluster),
        );
        const warning = await deletionWarning(cluster, uuid, { deletestorage: true, pruned: true });
        if (warning) site.warn(`vm/${name}: ${warning}`);
      },
      phases: {
        stop: isOff ? undefined : stop(vm),
        change: (options) => carryOut(deleting, options),
      },
    };
  }

  async function read(name: string): Promise<Fields> {
    const { uuid, def, runstate } = await details(name), policy = await policyOf(uuid);
    const isRunning = runstate === Runstate.running || runstate === Runstate.migrating;
    return {
      ...(isRunning || OFF.includes(runstate)) && { state: isRunning ? "running" : "stopped" },
      ha: policy ? policyFields(policy) : false,
      ...definitionTree(withStack(def, undefined)),
    };
  }

  const owners = async (): Promise<ReadonlyMap<string, string>> =>
    new Map((await cluster.vms({ "custom.name": STACK_FIELD })).flatMap(({ name, custom }) => {
      const stack = custom && stackOf(name, [custom]);
      return stack === undefined ? [] : [[name, stack]];
    }));

  return {
    names: () => Promise.resolve([...byName.keys()]),
    read,
    plan: async (name, fields) =>
      stepAtRemote(name, site) ?? await unlessAway(name, "update", () => plan(name, fields)),
    owners,
    planDeletion: (name) => unlessAway(name, "delete", () => planDeletion(name)),
  };
}

/** @param vm is called late, since a new VM has no UUID during the plan */
function alreadyIn(goal: readonly Runstate[], vm: () => Named, said: string): NonNullable<Action["recover"]> {
  return async (error, options) => {
    await requireOvertaken(error, vm(), goal, options);
    return { vm: vm(), said, operation: undefined, state: "completed" };
  };
}

function change(vm: Named, request: ApiRequest, said: string): Change {
  const done: Change["done"] = (_, warning) => said + (warning && `; ${warning}`);
  return { ...request, vm, title: `Changing ${vm.name}`, done, begun: "" };
}
