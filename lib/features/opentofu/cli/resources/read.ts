// SPDX-License-Identifier: GPL-2.0-or-later
/** Refreshes and imports. */
import { type Fields, idOf, type Step } from "../../../../cli/apply/kind.ts";
import { isAway, VirtxError } from "../../../../model/error.ts";
import type { Values } from "../protocol/values.ts";
import type { Report } from "./report.ts";
import { fromFields } from "../schema/fields.ts";
import type { Session, View } from "./session.ts";
import type { Target } from "./driver.ts";
import type { ResourceType } from "./resource_type.ts";

/** @returns null if the object is gone */
export async function refresh(
  type: ResourceType,
  state: Values,
  session: Session,
  report: Report,
): Promise<Values | null> {
  const view = await session.view();
  let target: Target | undefined;
  try {
    target = await type.driver.locate(state, view);
  } catch (error) {
    if (!(error instanceof VirtxError) || !["role_required", "vm_at_remote"].includes(error.code)) {
      throw error;
    }
    report.warn(`Cannot compare ${type.titleOf(state)} with the cluster`, error.message);
    return { ...state, drift: null };
  }
  if (target === undefined) return null;
  const id = idOf({ kind: type.kind.name, name: String(state.name) });
  session.refreshed.add(target.uuid ?? id);
  session.creations.forget(id);
  return { ...state, ...await observe(type, target, state, view, report) };
}

/** The outputs of an object, and how it differs from a state. What is not known is left out. */
export async function observe(
  type: ResourceType,
  target: Target,
  state: Values,
  view: View,
  report: Report,
): Promise<Values> {
  let step: Step | undefined;
  let drift: readonly string[] | null;
  try {
    step = await type.compare(target, state, view);
    drift = step.skipped === undefined ? driftOf(step) : null;
  } catch (error) {
    drift = obstaclesIn(error);
  }
  if (step?.skipped) report.warn(`Cannot compare ${type.titleOf(state)} with the cluster`, step.skipped);
  return {
    id: target.uuid ?? target.name,
    drift: drift && drift.map((line) => report.masked(line)),
    ...await type.driver.readOutputs(target, view, step),
  };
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
