// SPDX-License-Identifier: GPL-2.0-or-later
/** Carries out a resource's change. Each plans again, since the cluster may have changed after the plan. */
import { idOf } from "../../../../cli/apply/kind.ts";
import { settle } from "../../../../cli/apply/settle.ts";
import { durationOf } from "../../../../cli/output/units.ts";
import { isAway, VirtxError } from "../../../../model/error.ts";
import { UNKNOWN, type Values } from "../protocol/values.ts";
import type { Report } from "./report.ts";
import type { Session } from "./session.ts";
import type { NewObject, Target } from "./driver.ts";
import { requireTarget } from "./plan.ts";
import { observe } from "./read.ts";
import { nameTaken, type Plan, type ResourceType } from "./resource_type.ts";
import { checkReferences, runStep, sendingBy } from "./steps.ts";
import { waitForAddresses } from "./vms.ts";

/** @returns the state. After a failure it is null, unless the object exists: then the client taints it */
export async function create(
  type: ResourceType,
  planned: Values,
  session: Session,
  report: Report,
): Promise<Values | null> {
  const { creations } = session;
  const name = String(planned.name);
  const id = idOf({ kind: type.kind.name, name });
  const object: NewObject = {
    name,
    fields: type.fieldsOf(planned, null),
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
  return await readBack(type, created.target, planned, session, report);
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
  const view = await session.freshView();
  const existing = await type.driver.find(name, view);
  if (existing !== undefined) {
    if (!await type.driver.wasCreatedEarlier(object, existing, session)) throw nameTaken(existing);
    exists(existing);
    return await checkAndRun(await type.plan(existing, fields, planned, view), session);
  }

  const { step, site } = await type.plan({ name }, fields, planned, view);
  await checkReferences(step, [], site, session);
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

/** @returns the state. After a failure it is the prior one, so the next plan has the rest */
export async function update(
  type: ResourceType,
  prior: Values,
  planned: Values,
  session: Session,
  report: Report,
): Promise<Values> {
  const target = await report.attempt(async () => {
    const view = await session.freshView();
    const target = await requireTarget(type, prior, view);
    session.removePlanned(type.kind.name, target.name);
    await checkAndRun(await type.plan(target, type.fieldsOf(planned, prior), planned, view), session);
    return { ...target, name: String(planned.name) };
  });
  return target === undefined ? prior : await readBack(type, target, planned, session, report);
}

/** @returns the state: null, or the prior one after a failure */
export async function remove(
  type: ResourceType,
  prior: Values,
  session: Session,
  report: Report,
): Promise<Values | null> {
  await report.attempt(async () => {
    const view = await session.freshView();
    const target = await type.driver.locate(prior, view);
    if (target === undefined) return;
    if (type.driver.remove) await type.driver.remove(target, view);
    else {
      const plan = await type.plan(target, undefined, prior, view);
      await plan.step.check?.();
      await checkAndRun(plan, session);
    }
    // Its name and its networks are only free once this host has heard of it.
    await settle(async () => (await session.freshView()).vm(target.uuid ?? "") === undefined, session.signal);
  });
  return report.hasErrors ? prior : null;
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
  planned: Values,
  session: Session,
  report: Report,
): Promise<Values> {
  const found: Record<string, Values[string]> = { id: target.uuid ?? target.name, uuid: target.uuid ?? null };
  const { uuid } = target;
  const hasFailed = report.hasErrors;
  await report.attempt(async () => {
    if (hasFailed) return;
    const isListed = async (): Promise<boolean> =>
      (await session.freshView()).vm(uuid ?? "")?.name === target.name;
    if (uuid !== undefined) await settle(isListed, session.signal);
    const view = await (uuid === undefined ? session.freshView() : session.view());
    Object.assign(found, await observe(type, target, planned, view, report));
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
  return Object.fromEntries(
    Object.entries(planned).map(([name, value]) => [name, value === UNKNOWN ? found[name] ?? null : value]),
  );
}
