// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans a resource's change. It is made in place or refused: nothing here ever asks for a replacement. */
import { idOf, type Site } from "../../../../cli/apply/kind.ts";
import { VirtxError } from "../../../../model/error.ts";
import { listed } from "../../../../std/listed.ts";
import { isKnown, UNKNOWN, type Values } from "../protocol/values.ts";
import type { Report } from "./report.ts";
import { type Edit, editsBetween } from "../schema/inspect.ts";
import type { Session, View } from "./session.ts";
import type { Target } from "./driver.ts";
import { nameTaken, type Plan, type ResourceType } from "./resource_type.ts";
import { checkReferences } from "./steps.ts";

/** The attributes that the planner leaves as they are, with a warning, once a VM exists. */
const INITIAL_ATTRIBUTES: readonly unknown[] = ["host", "image", "pool", "path", "template"];

export async function planCreate(
  type: ResourceType,
  config: Values,
  session: Session,
  report: Report,
): Promise<Values> {
  const outputs = type.block.attributes.filter(({ role }) => role === "output");
  const planned = { ...config, ...Object.fromEntries(outputs.map(({ name }) => [name, UNKNOWN])), drift: [] };
  const { name } = config;
  if (typeof name !== "string") return planned;

  const view = await session.view();
  const id = idOf({ kind: type.kind.name, name });
  const existing = await type.driver.find(name, view);
  if (existing === undefined && isKnown(config)) {
    const plan = await type.plan({ name }, type.fieldsOf(config, null), config, view, pendingIn(session));
    await check(plan, session, type.titleOf(config), report);
    return planned;
  }
  // One that is in the state gets deleted first, as with -replace. The apply checks the name again.
  if (existing !== undefined && !session.refreshed.has(existing.uuid ?? id)) {
    if (session.creations.interrupted(id) === undefined) throw nameTaken(existing);
    report.warn(`The creation of ${type.titleOf(config)} was interrupted`, "The apply finishes it.");
  }
  addUnchecked(type, name, "create", session);
  return planned;
}

export async function planUpdate(
  type: ResourceType,
  prior: Values,
  config: Values,
  session: Session,
  report: Report,
): Promise<Values> {
  const edits = editsBetween(type.block, prior, config);
  const hasDrift = Array.isArray(prior.drift) && prior.drift.length > 0;
  if (edits.length === 0 && !hasDrift) return prior;

  for (const { path, before, after } of edits) {
    if (
      type.driver.createOnly.includes(path.join(".")) && before !== null && after !== null &&
      after !== UNKNOWN
    ) {
      report.refuse(path, "cannot be changed. Add a resource with another name, and remove this one");
    }
  }
  const changing = type.driver.changingOutputs(edits, hasDrift);
  const outputs = type.block.attributes.filter(({ role }) => role === "output")
    .map(({ name }) => [name, changing.includes(name) ? UNKNOWN : prior[name] ?? null] as const);
  const planned = { ...config, ...Object.fromEntries(outputs), drift: [] };
  if (report.hasErrors) return planned;
  // The client plans again when it knows the values.
  if (!isKnown(config)) {
    addUnchecked(type, String(prior.name), "update", session);
    return prior.drift === null ? { ...planned, drift: UNKNOWN } : planned;
  }

  const view = await session.view();
  const target = await requireTarget(type, prior, view);
  type.driver.requireName?.(target, String(config.name), session);
  const plan = await type.plan(target, type.fieldsOf(config, prior), config, view, pendingIn(session));
  await refuseIgnoredEdits(type, target, prior, edits, plan, view, report);
  if (report.hasErrors) return planned;
  const wasCompared = session.refreshed.has(target.uuid ?? idOf(plan.step)) && prior.drift !== null;
  if (plan.step.action === "none" && wasCompared && !hasDrift && edits.every(isRespelling)) return prior;
  await check(plan, session, type.titleOf(config), report);
  // Jobs and forwards may already refer to the VM by its new name.
  if (target.uuid && config.name !== target.name) session.plannedVms.set(String(config.name), target.uuid);
  return planned;
}

/** Refuses what the cluster would, such as a protected VM, before anything else is destroyed. */
export async function planDelete(type: ResourceType, prior: Values, session: Session): Promise<null> {
  const view = await session.view();
  const target = await type.driver.locate(prior, view);
  if (target === undefined || type.driver.remove) return null;
  const { step } = await type.plan(target, undefined, prior, view);
  if (!await session.isViewer()) await step.check?.();
  return null;
}

/** @throws VirtxError not_found */
export async function requireTarget(type: ResourceType, state: Values, view: View): Promise<Target> {
  const target = await type.driver.locate(state, view);
  if (target === undefined) {
    throw new VirtxError("not_found", "It was deleted after the last refresh; plan again");
  }
  return target;
}

/** Such as 1024MiB for 1GiB, provided that the planner finds nothing to do. */
function isRespelling({ attribute, before, after }: Edit): boolean {
  return Boolean(attribute?.acceptsNumber) && before !== null && after !== null;
}

/**
 * The planner warns where it leaves the VM different from its file. If that follows from an edit, the state
 * would claim a change that is never made.
 */
async function refuseIgnoredEdits(
  type: ResourceType,
  target: Target,
  prior: Values,
  edits: readonly Edit[],
  { warnings }: Plan,
  view: View,
  report: Report,
): Promise<void> {
  const edit = edits.find(({ path, attribute }) => !attribute || INITIAL_ATTRIBUTES.includes(path.at(-1)));
  if (edit === undefined || warnings.length === 0) return;
  const earlier = await type.plan(target, type.fieldsOf(prior, prior), prior, view).catch(() => undefined);
  for (const warning of warnings.filter((text) => !earlier?.warnings.includes(text))) {
    // That one is about an earlier change.
    if (warning.endsWith("wait for its next start")) continue;
    report.refuse(edit.path, `cannot be changed in place: ${withoutSubject(warning)}`);
  }
}

/** Has the cluster check the step, and tells the resources that are planned later of it. */
async function check(
  { step, site, warnings }: Plan,
  session: Session,
  title: string,
  report: Report,
): Promise<void> {
  if (step.action !== "none") {
    const others = [...session.planned.values()];
    site.planned.set(idOf(step), step);
    session.addPlanned(step);
    await checkReferences(step, others, site, session);
    if (!await session.isViewer()) await step.check?.();
  }
  if (step.removes?.length) {
    warnings.push(`This removes ${listed(step.removes)}. Disks are detached and kept`);
  }
  if (step.owner) warnings.push(`It is in stack "${step.owner}", so virtx apply may change or prune it`);
  if (warnings.length > 0) {
    report.warn(`About ${title}`, [...new Set(warnings)].map(withoutSubject).join("\n"));
  }
}

function addUnchecked(
  { kind }: ResourceType,
  name: string,
  action: "create" | "update",
  session: Session,
): void {
  session.addPlanned({ kind: kind.name, name, fields: {}, action, changes: [], phases: {}, after: [] });
  if (kind.name === "vm" && action === "create") session.plannedVms.set(name, crypto.randomUUID());
}

function pendingIn({ planned, plannedVms }: Session): Pick<Site, "planned" | "newVms"> {
  return { planned, newVms: plannedVms };
}

/** Apply begins a warning with `vm/web1: `. */
function withoutSubject(warning: string): string {
  return warning.replace(/^[\w-]+\/\S+: /, "");
}
