// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";

/** One step by which a host gives a guest its devices. Its parts run in order, and refuse by throwing. */
export interface Attachment {
  /** Also the dry run. A check that is a compare-and-set writes its record, except in a dry run. */
  readonly check?: (mode: Mode) => unknown;
  /** Takes what outlasts the operation. Must be repeatable, since a later step may fail. */
  readonly acquire?: (() => Promise<unknown>) | undefined;
  /** Acquires something for the time of the remaining steps, and releases it. May retry them. */
  readonly hold?: (rest: () => Promise<void>) => Promise<void>;
}

/** Runs the steps in order. A dry run makes the same checks, and acquires nothing. */
export async function attach([step, ...later]: readonly Attachment[], mode: Mode = {}): Promise<void> {
  if (step === undefined) return;
  const rest = () => attach(later, mode);
  await step.check?.(mode);
  if (mode.isDryRun) return await rest();
  await step.acquire?.();
  await (step.hold ? step.hold(rest) : rest());
}
