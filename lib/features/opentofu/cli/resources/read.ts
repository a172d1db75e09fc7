// SPDX-License-Identifier: GPL-2.0-or-later
/** Refreshes and imports. */
import { type Fields, idOf, type Step } from "../../../../cli/apply/kind.ts";
import { isAway, VirtxError } from "../../../../model/error.ts";
import { isSameData } from "../../../../std/json.ts";
import { UNKNOWN, type Values } from "../protocol/values.ts";
import type { Report } from "./report.ts";
import { fromFields, toFields } from "../schema/fields.ts";
import { mapGenerated, valueAt } from "../schema/paths.ts";
import type { Instance } from "./private_state.ts";
import { inSpellingOf } from "./spelling.ts";
import type { Session, View } from "./session.ts";
import type { Target } from "./driver.ts";
import type { ResourceType } from "./resource_type.ts";

/** @returns null if the object is gone */
export async function refresh(
  type: ResourceType,
  instance: Instance,
  session: Session,
  report: Report,
): Promise<Instance | null> {
  const { state, applied } = instance;
  const view = await session.view();
  let target: Target | undefined;
  try {
    target = await type.driver.locate(state, view);
  } catch (error) {
    if (!(error instanceof VirtxError) || !["role_required", "vm_at_remote"].includes(error.code)) {
      throw error;
    }
    report.warn(`Cannot compare ${type.titleOf(state)} with the cluster`, error.message);
    return { ...instance, state: { ...state, drift: null } };
  }
  if (target === undefined) return null;
  const id = idOf({ kind: type.kind.name, name: String(state.name) });
  session.refreshed.add(target.uuid ?? id);
  session.creations.forget(id);
  using _held = target.uuid === undefined ? undefined : view.hold(target.uuid);
  const comparison = await compare(type, target, applied, view);
  const outputs = await outputsOf(type, target, state, comparison, view, report);
  const { drift } = comparison;
  const described = drift?.length ? await describe(type, target, applied, view, report) : drift && applied;
  // What is not known keeps its last value.
  const actual = described ?? instance.actual;
  const { step } = actual === applied ? comparison : await compare(type, target, actual, view);
  const generated = await generatedValues(type, actual, step, view);
  const values = mapGenerated(type.block, actual, (value, path) => {
    const found = value ?? (generated ? valueAt(generated, path) : UNKNOWN);
    if (found !== UNKNOWN) return found;
    // After drift, another device may be in this place.
    const isInPlace = !described || actual === applied && instance.actual === applied;
    return isInPlace ? valueAt(state, path) : null;
  });
  return { applied, actual, state: { ...values, ...type.outputsIn(state), ...outputs } };
}

/** How an object differs from a configuration. */
interface Comparison {
  /** Undefined if the difference cannot be undone. */
  readonly step: Step | undefined;
  /** Null if that is not known. */
  readonly drift: readonly string[] | null;
}

export async function compare(
  type: ResourceType,
  target: Target,
  config: Values,
  view: View,
): Promise<Comparison> {
  try {
    const step = await type.compare(target, config, view);
    return { step, drift: step.skipped === undefined ? driftOf(step) : null };
  } catch (error) {
    return { step: undefined, drift: obstaclesIn(error) };
  }
}

/** What is not known is left out. */
export async function outputsOf(
  type: ResourceType,
  target: Target,
  state: Values,
  { step, drift }: Comparison,
  view: View,
  report: Report,
): Promise<Values> {
  if (step?.skipped) report.warn(`Cannot compare ${type.titleOf(state)} with the cluster`, step.skipped);
  return {
    id: target.uuid ?? target.name,
    drift: drift && drift.map((line) => report.masked(line)),
    ...await type.driver.readOutputs(target, view, step, state),
  };
}

/** Null if the step does not tell them. */
export async function generatedValues(
  type: ResourceType,
  config: Values,
  step: Step | undefined,
  view: View,
): Promise<Values | null> {
  if (!step?.vm && !step?.wanted) return null;
  return await type.driver.generatedValues(toFields(type.fieldsBlock, config), step, view);
}

/**
 * A configuration that changes only what the plan has shown. Others may have changed the rest since then, as
 * when a storage driver attaches a disk.
 */
export async function withLaterChanges(
  type: ResourceType,
  target: Target,
  { actual }: Instance,
  wanted: Values,
  view: View,
  report: Report,
): Promise<Values> {
  using _held = target.uuid === undefined ? undefined : view.hold(target.uuid);
  const { drift } = await compare(type, target, actual, view);
  const now = drift?.length ? await describe(type, target, actual, view, report) : null;
  if (now === null) return wanted;
  const { attributes, blocks } = type.fieldsBlock;
  const unedited = [...attributes, ...blocks].filter(({ name }) => isSameData(wanted[name], actual[name]));
  return { ...wanted, ...Object.fromEntries(unedited.map(({ name }) => [name, now[name] ?? null])) };
}

/** A configuration for the object as it is, as close as possible to another one. Null if it is unreadable. */
async function describe(
  type: ResourceType,
  target: Target,
  applied: Values,
  view: View,
  report: Report,
): Promise<Values | null> {
  const fields = await view.open(type.kind, target.uuid).read(target.name).catch((error) => {
    const why = error instanceof VirtxError && isAway(error) ? [error.message] : obstaclesIn(error);
    report.warn(`Cannot compare ${type.titleOf(applied)} with the cluster`, why.join("\n"));
  });
  if (!fields) return null;
  const reshaped = type.driver.reshape?.(fields, toFields(type.fieldsBlock, applied), target, view) ?? fields;
  const exported = { ...applied, ...fromFields(type.objectBlock, { ...reshaped, name: target.name }) };
  const floor = await compare(type, target, exported, view);
  return await inSpellingOf(type.objectBlock, applied, exported, async (values) => {
    const { step, drift } = await compare(type, target, values, view);
    return step !== undefined && drift !== null && drift.every((line) => floor.drift?.includes(line));
  });
}

function driftOf({ changes }: Step): readonly string[] {
  return changes.map(({ field, before, after }) =>
    `${field} is ${before || "not set"}, but should be ${after || "unset"}`
  );
}

/**
 * What cannot be undone, such as a disk that has grown, is drift too. A failed refresh would also block the
 * configuration that accepts the change.
 */
function obstaclesIn(error: unknown): readonly string[] {
  if (!(error instanceof VirtxError) || isAway(error) || !["invalid", "conflict"].includes(error.kind)) {
    throw error;
  }
  return error.issues.length > 0
    ? error.issues.map(({ field, message }) => `${field} ${message}`)
    : [error.message];
}

/** The state of an existing object, as `virtx export` describes it. A refresh follows. */
export async function importObject(type: ResourceType, reference: string, session: Session): Promise<Values> {
  const view = await session.view();
  const target = await requireObject(type, reference, view);
  const fields = await view.open(type.kind, target.uuid).read(target.name);
  const outputs = await type.driver.readOutputs(target, view);
  // Terraform generates no attribute for an empty text. Only a VM has one that matters: an empty drive.
  const written = target.uuid === undefined ? withoutEmptyTexts(fields) : fields;
  return fromFields(type.block, {
    ...written,
    ...outputs,
    name: target.name,
    id: target.uuid ?? target.name,
  });
}

/** @throws VirtxError not_found */
export async function requireObject(type: ResourceType, reference: string, view: View): Promise<Target> {
  const target = await type.driver.find(reference, view);
  if (target === undefined) {
    throw new VirtxError("not_found", `There is no ${type.titleOf({ name: reference })}`);
  }
  return target;
}

function withoutEmptyTexts(fields: Fields): Fields {
  return JSON.parse(JSON.stringify(fields, (_key, value) => value === "" ? undefined : value));
}
