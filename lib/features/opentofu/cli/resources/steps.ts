// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks and runs the step that apply's planner has made for one object. */
import { idOf, PHASES, type Planned, requireNone, type Site } from "../../../../cli/apply/kind.ts";
import { checkWhole } from "../../../../cli/apply/whole.ts";
import type { ChangeOptions } from "../../../../cli/changes/change.ts";
import { Cluster } from "../../../../client/cluster.ts";
import { type FieldIssue, VirtxError } from "../../../../model/error.ts";
import type { Session } from "./session.ts";
import type { Send } from "./driver.ts";

/** How long a guest may take to shut down, unless `force_after` is set. */
const SHUTDOWN_MINUTES = 10;

/** The client deletes an object before it updates the VMs that have used it, unless its state says not to. */
const ORDER_ADVICE = ". If this run ends that use, put the resource back and apply, and then remove it. " +
  "With lifecycle { create_before_destroy = true } on it, one run can do both";

/** The same cluster, whose changes go through `send`. */
export function sendingBy(cluster: Cluster, send: Send): Cluster {
  return Object.assign(new Cluster(cluster.server), { change: send });
}

/**
 * Runs the checks that span objects, such as whether a rule's group exists.
 * @param others the steps of other resources that will have run by then
 * @param deletion of the VM that it replaces
 * @throws VirtxError invalid
 */
export async function checkReferences(
  step: Planned,
  others: readonly Planned[],
  site: Site,
  { kinds }: Session,
  deletion?: Planned,
): Promise<void> {
  // Those with unknown values count as declared, but have no fields to check.
  const declared = others.filter((other) => other.kind !== "vm" && idOf(other) !== idOf(step));
  const steps = [...declared.filter(({ wanted }) => wanted), ...deletion ? [deletion] : [], step];
  const issues: FieldIssue[] = [];
  const declaration = { kinds, objects: declared, stack: undefined, isWholeStack: false };
  await checkWhole(steps, declaration, site, (refused, field, message) => {
    if (refused === step) {
      issues.push({ field, message: message.replace(", outside these files", ORDER_ADVICE) });
    }
  });
  requireNone(issues);
}

/** @param afterPhase is called when a phase has succeeded */
export async function runStep(
  step: Planned,
  site: Site,
  session: Session,
  { cluster = session.cluster, afterPhase = (): void => {} } = {},
): Promise<void> {
  const options = { ...session.options, cluster };
  for (const phase of PHASES) {
    const planned = step.phases[phase];
    if (planned === undefined) continue;
    const action = (options: ChangeOptions): Promise<unknown> =>
      planned(options).catch((error) => planned.recover?.(error, options) ?? Promise.reject(error));
    if (phase === "stop" && !site.input.flag("force-after")) await withinShutdownLimit(action, options);
    else if (step.kind === "vm" && step.action === "create" && (phase === "claim" || phase === "create")) {
      await session.placement.run(() => action(options), { signal: session.signal });
    } else await action(options);
    afterPhase();
  }
}

async function withinShutdownLimit(
  stop: (options: ChangeOptions) => Promise<unknown>,
  options: ChangeOptions,
): Promise<void> {
  const late = new AbortController();
  const message =
    `The guest has not shut down in ${SHUTDOWN_MINUTES} minutes; set force_after to stop it by force`;
  const timer = setTimeout(() => late.abort(new VirtxError("timeout", message)), SHUTDOWN_MINUTES * 60_000);
  try {
    const signal = AbortSignal.any([options.context.signal, late.signal]);
    await stop({ ...options, context: { ...options.context, signal } });
  } finally {
    clearTimeout(timer);
  }
}
