// SPDX-License-Identifier: GPL-2.0-or-later
import type { WorkflowPlan } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import type { Outcome } from "./outcome.ts";

/** The fields by which a request asks for more steps. */
const STEP_FIELDS: readonly string[] = ["stop", "start", "restart", "memory", "force_after"];

/** Whether a host has refused a workflow, and done nothing, because its version does not have it. */
export function lacksWorkflow(error: unknown): boolean {
  if (!(error instanceof VirtxError)) return false;
  return error.code === "prototype_host" || error.issues.some(({ field }) => STEP_FIELDS.includes(field));
}

/**
 * Has the VM's host carry out a change with its further steps.
 * @returns undefined if that host is too old for it. The caller then requests the steps one by one
 */
export async function tryWorkflow(change: Change, options: ChangeOptions): Promise<Outcome | undefined> {
  try {
    return await carryOut({ ...change, hasSteps: true }, options);
  } catch (error) {
    if (lacksWorkflow(error)) return undefined;
    throw error;
  }
}

/** Prints the answer to a dry run on standard error. */
export function showPlan({ err, options }: Context, vm: string, { steps, warnings }: WorkflowPlan): void {
  for (const { what } of options.quiet ? [] : steps) err.line(sanitize(`${vm}: would ${what}`));
  for (const warning of warnings) err.line(sanitize(`${vm}: warning: ${warning}`));
}
