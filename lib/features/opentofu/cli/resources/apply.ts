// SPDX-License-Identifier: GPL-2.0-or-later
/** Carries out a resource's change. Each plans again, since the cluster may have changed after the plan. */
import { idOf } from "../../../../cli/apply/kind.ts";
import { settle } from "../../../../cli/apply/settle.ts";
import { definitionTree } from "../../../../cli/definition/print.ts";
import { durationOf } from "../../../../cli/output/units.ts";
import { OFF } from "../../../../model/cluster/desired_state.ts";
import { isAway, VirtxError } from "../../../../model/error.ts";
import { UNKNOWN, type Values } from "../protocol/values.ts";
import type { Report } from "./report.ts";
import type { Session } from "./session.ts";
import type { NewObject, Target } from "./driver.ts";
import { requireTarget } from "./plan.ts";
import { withKnown } from "../schema/paths.ts";
import type { Instance } from "./private_state.ts";
import { compare, generatedValues, outputsOf, withLaterChanges } from "./read.ts";
import { keyOf } from "./run.ts";
import { hasItsAddresses } from "./vm_generated.ts";
import { leaveNics, nicRecordOf, withLeftNics } from "./vm_successor.ts";
import { nameTaken, type Plan, type ResourceType } from "./resource_type.ts";
import { checkReferences, runStep, sendingBy } from "./steps.ts";
import { waitForAddresses } from "./vms.ts";

/** What a plan has settled. */
export interface Change {
  /** The state that the client expects. */
  readonly planned: Values;
  /** The configuration to apply. */
  readonly wanted: Values;
}

/** @returns null after a failure, unless the object exists: then the client taints it */
export async function create(
  type: ResourceType,
  change: Change,
  session: Session,
  report: Report,
): Promise<Instance | null> {
  const { planned, wanted } = change;
  const { creations } = session;
  const fields = type.fieldsOf(wanted, null);
  const isVm = type.kind.name === "vm";
  const name = String(planned.name);
  const id = idOf({ kind: type.kind.name, name });
  const object: NewObject = {
    name,
    fields: isVm && wanted.allow_replacement ? withLeftNics(fields, session) : fields,
    earlier: creations.interrupted(id),
    record: (creation) => creation ? creations.record(id, creation) : creations.forget(id),
  };
  if (!creations.begin(id)) {
    report.refuse(["name"], "is also that of another resource");
    return null;
  }
  const created: { target?: Target } = {};
  try {
    await createOrFinish(type, object, planned, session, (target) => created.target = target);
  } catch (error) {
    report.fail(error);
    // A create that was refused must not vouch for an object that someone else makes later.
    const isRefused = error instanceof VirtxError && !isAway(error) && !session.signal.aborted;
    if (isRefused && created.target === undefined) object.record(object.earlier);
  }
  session.removePlanned(type.kind.name, name);
  if (created.target === undefined) return null;
  creations.complete(id);
  if (isVm) creations.complete(nicRecordOf(name, session));
  return await readBack(type, created.target, change, session, report);
}

/** @param exists is called as soon as the object does */
async function createOrFinish(
  type: ResourceType,
  object: NewObject,
  planned: Values,
  session: Session,
  exists: (target: Target) => void,
): Promise<void> {
  const { name, fields } = object;
  const { run, signal } = session;
  const deletion = (): Promise<unknown> | undefined => run.deletions.get(keyOf(type, name));
  let view = await session.freshView();
  let existing = await type.driver.find(name, view);
  const isManaged = existing !== undefined && run.states.has(keyOf(type, existing.uuid ?? name));
  // The client deletes a renamed resource and creates the new one at the same time.
  if (isManaged || deletion()) {
    await run.waitFor(deletion, signal);
    view = await session.freshView();
    existing = await type.driver.find(name, view);
  }
  if (existing !== undefined) {
    if (isManaged || !await type.driver.wasCreatedEarlier(object, existing, session)) {
      throw nameTaken(existing, isManaged);
    }
    exists(existing);
    return await checkAndRun(await type.plan(existing, fields, planned, view), session);
  }

  const { step, site } = await type.plan({ name }, fields, planned, view);
  await checkReferences(step, [], site, session);
  // Its host may not have heard yet that the predecessor has given these up.
  if (deletion() && step.vm?.def) {
    step.vm.inherited.add("name");
    for (const index of step.vm.def.nets.keys()) {
      step.vm.inherited.add(`nets[${index}]`).add(`nets[${index}].mac`);
    }
  }
  const send = type.driver.recording(object, (...request) => session.cluster.change(...request), session);
  let uuid = site.newVms.get(name); // a placeholder until the VM exists
  const afterPhase = (): void => {
    const latest = site.newVms.get(name);
    if (latest === undefined) return exists({ name });
    if (latest === uuid) return;
    uuid = latest;
    exists({ name, uuid });
    object.record({ uuid });
  };
  await runStep(step, site, session, { cluster: sendingBy(session.cluster, send), afterPhase });
}

/** @returns the prior instance after a failure, so the next plan has the rest */
export async function update(
  type: ResourceType,
  prior: Instance,
  change: Change,
  session: Session,
  report: Report,
): Promise<Instance> {
  const { planned, wanted } = change;
  const target = await report.attempt(async () => {
    const view = await session.freshView();
    const target = await requireTarget(type, prior.state, view);
    session.removePlanned(type.kind.name, target.name);
    // Other objects name VMs, which this very run may have renamed or replaced.
    const config = target.uuid ? await withLaterChanges(type, target, prior, wanted, view, report) : wanted;
    await checkAndRun(await type.plan(target, type.fieldsOf(config, prior.actual), planned, view), session);
    return { ...target, name: String(planned.name) };
  });
  return target === undefined ? prior : await readBack(type, target, change, session, report);
}

/**
 * @param successor the configuration of the object that replaces it
 * @returns null, or the prior instance after a failure
 */
export async function remove(
  type: ResourceType,
  instance: Instance,
  successor: Values | undefined,
  session: Session,
  report: Report,
): Promise<Instance | null> {
  const prior = instance.state;
  const deletion = report.attempt(async () => {
    const view = await session.freshView();
    const target = await type.driver.locate(prior, view);
    if (target === undefined) return;
    if (type.driver.remove) await type.driver.remove(target, view);
    else {
      const plan = await type.plan(target, undefined, prior, view);
      await plan.step.check?.();
      const old = plan.step.vm?.now?.def;
      if (old && successor?.allow_replacement && successor.name === old.name) {
        leaveNics(old.name, definitionTree(old), session);
      }
      await checkAndRun(plan, session);
    }
    // Its name and its networks are only free once this host has heard of it.
    await settle(async () => (await session.freshView()).vm(target.uuid ?? "") === undefined, session.signal);
  });
  session.run.deletions.set(keyOf(type, prior.name), deletion);
  await deletion;
  return report.hasErrors ? instance : null;
}

async function checkAndRun({ step, site }: Plan, session: Session): Promise<void> {
  if (step.action === "none") return;
  await checkReferences(step, [], site, session);
  await runStep(step, site, session);
}

/** Fills in what the plan has left unknown. The client insists on all other values of the plan. */
async function readBack(
  type: ResourceType,
  target: Target,
  { planned, wanted }: Change,
  session: Session,
  report: Report,
): Promise<Instance> {
  const found: Record<string, Values[string]> = { id: target.uuid ?? target.name, uuid: target.uuid ?? null };
  const { uuid } = target;
  const hasFailed = report.hasErrors;
  await report.attempt(async () => {
    if (hasFailed) return;
    const isListed = async (): Promise<boolean> =>
      (await session.freshView()).vm(uuid ?? "")?.name === target.name;
    if (uuid !== undefined) await settle(isListed, session.signal);
    let view = await (uuid === undefined ? session.freshView() : session.view());
    const comparison = await compare(type, target, wanted, view);
    const vm = comparison.step?.vm?.now;
    if (vm && OFF.includes(vm.runstate) && !await hasItsAddresses(vm.uuid, vm.def, view)) {
      await settle(
        async () => await hasItsAddresses(vm.uuid, vm.def, view = await session.freshView()),
        session.signal,
      );
    }
    const generated = await generatedValues(type, wanted, comparison.step, view);
    Object.assign(found, generated, await outputsOf(type, target, planned, comparison, view, report));
    const limit = planned.wait_for_address;
    if (
      uuid !== undefined && typeof limit === "string" && planned.state === "running" &&
      planned.addresses === UNKNOWN
    ) {
      found.addresses = await waitForAddresses(uuid, durationOf(limit, "wait_for_address") ?? 0, session);
    }
  });
  if (Array.isArray(found.drift) && found.drift.length > 0) {
    report.warn(
      `The cluster's ${type.titleOf(planned)} still differs from its configuration`,
      found.drift.join("\n"),
    );
  }
  const state = withKnown(type.block, planned, withKnown(type.block, found, null));
  return { state, applied: wanted, actual: wanted };
}
