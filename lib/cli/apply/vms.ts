// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../client/resolve.ts";
import { type ApiRequest, requestFor } from "../../client/routes.ts";
import type { VmDetails } from "../../client/vms.ts";
import { runstateWord } from "../../client/words.ts";
import type { HaPolicy } from "../../model/api.gen.ts";
import { OFF, stepTowards } from "../../model/cluster/desired_state.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { Issues } from "../../model/rules.ts";
import { STACK_FIELD, stackOf } from "../../model/stack.ts";
import { allDisks, ownsStorage } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import { once } from "../../std/once.ts";
import { carryOut, type Change, type ChangeOptions, warningOf } from "../changes/change.ts";
import { startSomewhere } from "../changes/host_choice.ts";
import type { Outcome } from "../changes/outcome.ts";
import { starting, stopping, stopWithin } from "../changes/power.ts";
import { trashOf } from "../changes/update.ts";
import { definitionTree } from "../definition/print.ts";
import { durationOf } from "../output/units.ts";
import { diffFields, type Fields, type OpenKind, requireNone, type Site, type Step } from "./kind.ts";
import { planCreation, planUpdate, withStack } from "./vm_definition.ts";
import { policyFields, readVmState } from "./vm_state.ts";

export function openVms(site: Site): OpenKind {
  const { cluster, directory, input } = site, byName = Map.groupBy(directory.vms, ({ name }) => name);
  const user = once(() => cluster.call("GET /whoami")), cpu = once(() => cluster.call("GET /placement/cpu"));
  const patienceMs = durationOf(input.string("force-after"), "--force-after");
  const stop = (vm: Named, options: ChangeOptions): Promise<Outcome> =>
    patienceMs === undefined
      ? carryOut(stopping(vm, 0, cluster), options)
      : stopWithin(patienceMs, vm, options);
  // A token for certain hosts has to ask for each VM.
  const protectedVms = once(async () =>
    (await user()).scope?.hosts
      ? undefined
      : new Map((await cluster.call("GET /ha")).vms.map((vm) => [vm.uuid, vm]))
  );
  // The list can lag behind other hosts, so a difference from what is wanted is confirmed.
  const policyOf = async (uuid: string, wanted?: HaPolicy | false): Promise<HaPolicy | undefined> => {
    const all = await protectedVms(), listed = all?.get(uuid)?.policy;
    if (all && (wanted === undefined || isSameData(listed ?? false, wanted))) return listed;
    return (await cluster.call("GET /vms/{uuid}/ha", { uuid }))?.policy;
  };

  async function details(name: string): Promise<VmDetails> {
    const [vm, twin] = byName.get(name) ?? [];
    if (!vm || twin) throw new VirtxError("ambiguous_name", "several VMs have this name; rename one");
    const read = await cluster.sizedVm(vm.uuid);
    if (read.flaw !== "") throw new VirtxError("conflict", `its definition is incomplete: ${read.flaw}`);
    return read;
  }

  async function plan(name: string, fields: Fields): Promise<Step> {
    const issues = new Issues(), { state, ha, host } = readVmState(fields, issues);
    const { state: _state, ha: _ha, host: _host, ...written } = fields;
    const now = byName.has(name) ? await details(name) : undefined;
    let step: Step;
    try {
      step = now
        ? await planUpdate({ ...site, user, cpu }, now, written)
        : planCreation(site, name, written, host);
    } catch (error) {
      if (error instanceof VirtxError) requireNone([...error.issues, ...issues.found]);
      throw error;
    }
    requireNone(issues.found);
    if (now?.pending?.length && state !== "stopped") {
      site.warn(`vm/${name}: some changes wait for its next start`);
    }
    const vm = (): Named => ({ name, uuid: now?.uuid ?? site.newVms.get(name) ?? "" });
    const changes = [...step.changes], phases = { ...step.phases };

    const runstate = now?.runstate ?? Runstate.poweroff;
    const isUnsettled = runstate === Runstate.none ||
      (runstate === Runstate.migrating && state === "stopped");
    const move = state && (isUnsettled ? "wait" : stepTowards(state, runstate));
    if (move) changes.push({ field: "state", before: now ? runstateWord(runstate) : "", after: state });
    if (move === "stop") phases.stop = (options) => stop(vm(), options);
    else if (move) {
      phases.start = async (options) => {
        if (move === "wait") throw new VirtxError("unavailable", `its state is ${runstateWord(runstate)}`);
        const listed = byName.get(name)?.[0];
        if (move === "resume") {
          return await carryOut(
            change(vm(), requestFor("DELETE /vms/{uuid}/runstate/pause", vm()), "resumed"),
            options,
          );
        }
        return await (listed
          ? startSomewhere(listed, starting(vm()), { directory, pinned: undefined }, options)
          : carryOut(starting(vm()), options));
      };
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
    return { ...step, action, uuid: now?.uuid, changes, phases, ...check && { check } };
  }

  async function planDeletion(name: string): Promise<Step> {
    const { uuid, def, host, runstate } = await details(name), vm = { uuid, name };
    const disks = allDisks(def).filter(ownsStorage).map(({ path }) => path);
    const { hours } = await cluster.call("GET /trash", { query: { host } });
    const lost = hours > 0
      ? disks.find((path) => !isBelow(path, IMAGES_ROOT) && !inNetworkPool(path))
      : "anything";
    if (lost) throw new VirtxError("conflict", `the trash cannot hold ${lost}; use virtx vm delete`);
    const deleting: Change = {
      ...change(vm, requestFor("DELETE /vms/{uuid}", { uuid, body: { deletestorage: true } }), ""),
      done: (result) => `deleted${trashOf(result, "it can be restored")}${warningOf(result)}`,
    };
    const isOff = OFF.includes(runstate);
    return {
      action: "delete",
      uuid,
      changes: diffFields({ state: runstateWord(runstate), disks }, undefined),
      check: () => cluster.dryRun(isOff ? deleting : stopping(vm, patienceMs === undefined ? 0 : 1, cluster)),
      phases: {
        stop: isOff ? undefined : (options) => stop(vm, options),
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

  const members = async (): Promise<readonly string[]> =>
    (await cluster.vms({ "custom.name": STACK_FIELD }))
      .filter(({ name, custom }) => custom && stackOf(name, [custom]) === site.stack).map(({ name }) => name);

  return { names: () => Promise.resolve([...byName.keys()]), read, plan, members, planDeletion };
}

function change(vm: Named, request: ApiRequest, said: string): Change {
  const done: Change["done"] = (_, warning) => said + (warning && `; ${warning}`);
  return { ...request, vm, title: `Changing ${vm.name}`, done, begun: "" };
}
