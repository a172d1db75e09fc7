// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans a new object. The client asks for a successor likewise, and never for its predecessor's end. */
import type { Planned } from "../../../../cli/apply/kind.ts";
import { settle } from "../../../../cli/apply/settle.ts";
import { type FieldIssue, orFailure, VirtxError } from "../../../../model/error.ts";
import { isKnown, UNKNOWN, type Values } from "../protocol/values.ts";
import { pathOfField } from "../schema/block.ts";
import { valueAt, withKnown } from "../schema/paths.ts";
import type { Target } from "./driver.ts";
import { addUnchecked, asNew, check, checkDeletion, pendingIn, type Proposal } from "./plan.ts";
import type { Instance } from "./private_state.ts";
import type { Report } from "./report.ts";
import { nameTaken, type ResourceType } from "./resource_type.ts";
import { keyOf } from "./run.ts";
import type { Session } from "./session.ts";
import { checkHandover } from "./vm_successor.ts";
import { hasCode } from "../../../../model/message_codes.ts";

/** The object that a new one replaces. */
type Predecessor = Target & Instance;

/** @param priorId the object that it replaces, unless that is tainted or of another resource */
export async function planCreate(
  type: ResourceType,
  config: Values,
  priorId: string | undefined,
  session: Session,
  report: Report,
): Promise<Proposal> {
  const { run, signal } = session;
  if (type.kind.name === "vm" && typeof config.name === "string") run.createdVms.add(config.name);
  const attempt = (): Promise<Predecessor | undefined | VirtxError> =>
    orFailure(checkCreation(type, config, priorId, session, report));
  let outcome = await attempt();
  // During the apply, the hosts take a moment to learn that a namesake is gone.
  const deletion = run.deletions.get(keyOf(type, config.name));
  if (outcome instanceof VirtxError && deletion) {
    await deletion;
    await settle(async () => {
      await session.freshView();
      outcome = await attempt();
      return !(outcome instanceof VirtxError);
    }, signal);
  }
  if (outcome instanceof VirtxError) throw outcome;
  return { state: asNew(type, config), wanted: config, predecessor: outcome };
}

async function checkCreation(
  type: ResourceType,
  config: Values,
  priorId: string | undefined,
  session: Session,
  report: Report,
): Promise<Predecessor | undefined> {
  const { run, creations, signal } = session;
  const name = typeof config.name === "string" ? config.name : undefined;
  const view = await session.view();
  const located = async (instance: Instance | undefined): Promise<Predecessor | undefined> => {
    const target = instance && await type.driver.locate(instance.state, view);
    return instance && target && { ...target, ...instance };
  };
  let predecessor = priorId === undefined ? undefined : await located(run.states.get(keyOf(type, priorId)));
  const existing = name === undefined ? undefined : await type.driver.find(name, view);
  if (existing && idOfTarget(existing) !== (predecessor && idOfTarget(predecessor))) {
    const key = keyOf(type, idOfTarget(existing));
    if (!run.states.has(key) && creations.interrupted(keyOf(type, name))) {
      report.warn(`The creation of ${type.titleOf(config)} was interrupted`, "The apply finishes it.");
      return void addUnchecked(type, existing.name, "create", session);
    }
    if (predecessor) throw nameTaken(existing);
    predecessor = await located(await run.waitFor(() => run.states.get(key), signal));
    if (predecessor === undefined) throw nameTaken(existing);
  }

  if (predecessor) await checkReplacement(type, config, predecessor, session, report);
  else if (name !== undefined && !isKnown(config)) addUnchecked(type, name, "create", session);
  else if (name !== undefined) {
    const plan = await type.plan({ name }, type.fieldsOf(config, null), config, view, pendingIn(session));
    await check(plan, session, type.titleOf(config), report);
  }
  return predecessor;
}

function idOfTarget({ name, uuid }: Target): string {
  return uuid ?? name;
}

async function checkReplacement(
  type: ResourceType,
  config: Values,
  predecessor: Predecessor,
  session: Session,
  report: Report,
): Promise<void> {
  report.summary = `Cannot replace ${type.titleOf(predecessor.state)}`;
  const deletion = await checkDeletion(type, predecessor.state, session);
  // By the time that all values are known, the predecessor may be gone. So its own stand in for them.
  const assumed = withKnown(type.block, config, predecessor.state);
  const name = String(assumed.name);
  const refusal = await orFailure(checkSuccessor(type, assumed, predecessor, deletion, session, report));
  if (refusal instanceof VirtxError) requireExcused(type, config, predecessor.name, refusal);
  if (!isKnown(config)) addUnchecked(type, name, "create", session);
  // Jobs and forwards that name it are checked with a VM that exists.
  if (predecessor.uuid) session.plannedVms.set(name, predecessor.uuid);
}

async function checkSuccessor(
  type: ResourceType,
  config: Values,
  { name: oldName, uuid, state }: Predecessor,
  deletion: Planned | undefined,
  session: Session,
  report: Report,
): Promise<void> {
  const view = await session.view();
  const { directory } = view.site;
  const name = String(config.name);
  const isRenamed = name === oldName && type.driver.needsFreeName?.(config, state);
  const checked = { name: isRenamed ? `check-${crypto.randomUUID().slice(0, 8)}` : name };
  const plan = await type.plan(checked, type.fieldsOf(config, null), config, view, {
    ...pendingIn(session),
    directory: { ...directory, vms: directory.vms.filter((vm) => vm.uuid !== uuid) },
    replaced: { name: oldName, vm: deletion?.vm?.now },
  });
  if (deletion?.vm?.now) await checkHandover(deletion.vm.now.def, plan);
  const step = { ...plan.step, name };
  await check({ ...plan, step }, session, type.titleOf(config), report, deletion?.vm && deletion);
}

/** Throws a refusal, unless it is about the predecessor or assumed values. */
function requireExcused(type: ResourceType, config: Values, predecessor: string, refusal: VirtxError): void {
  const { detail } = refusal;
  if (hasCode(detail, "place_taken") && type.driver.isInTheWay?.(predecessor, detail)) return;
  const isCertain = ({ field }: FieldIssue): boolean => {
    const path = pathOfField(type.block, field);
    // A host blames a disk's path for its image and its pool too.
    const subject = path.at(-1) === "path" ? path.slice(0, -1) : path;
    return path.length === 0 ||
      valueAt(config, path.slice(0, 1)) !== UNKNOWN && isKnown(valueAt(config, subject));
  };
  if (refusal.issues.length === 0 || refusal.issues.some(isCertain)) throw refusal;
}
