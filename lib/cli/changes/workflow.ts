// SPDX-License-Identifier: GPL-2.0-or-later
import type { WorkflowPlan } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import type { Outcome } from "./outcome.ts";

/** Whether a request was refused, and nothing was done, because its host runs openSUSE/virtx. */
export function isPrototypeRefusal(error: unknown): boolean {
  return error instanceof VirtxError && error.code === "prototype_host";
}

/**
 * Has the VM's host carry out a change with its further steps.
 * @returns undefined if that host runs openSUSE/virtx. The caller then requests the steps one by one
 */
export async function carryOutUnlessPrototype(
  change: Change,
  options: ChangeOptions,
): Promise<Outcome | undefined> {
  try {
    return await carryOut({ ...change, hasSteps: true }, options);
  } catch (error) {
    if (isPrototypeRefusal(error)) return undefined;
    throw error;
  }
}

/** Prints the answer to a dry run on standard error. */
export function showPlan({ err, options }: Context, vm: string, { steps, warnings }: WorkflowPlan): void {
  for (const { what } of options.quiet ? [] : steps) err.line(sanitize(`${vm}: would ${what}`));
  for (const warning of warnings) err.line(sanitize(`${vm}: warning: ${warning}`));
}
