// SPDX-License-Identifier: GPL-2.0-or-later
/** Asks a host what a restore would do, and shows that. */
import type { Cluster } from "../../../client/cluster.ts";
import { readAs } from "../../../client/read.ts";
import type { ApiRequest } from "../../../client/routes.ts";
import { CHANGE_MS } from "../../../client/timeouts.ts";
import type { RestoreVerdict } from "../../../model/api.gen.ts";
import {
  type DiskChoice,
  type DiskStep,
  NOTE_FIELD,
  type RestoreSource,
  stepText,
} from "../model/restore/plan.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { showBackgroundCopy } from "../../../cli/changes/background_copy.ts";

/** What both kinds of restore start from. */
export interface Restore {
  readonly context: Context;
  readonly input: Input;
  readonly cluster: Cluster;
  readonly source: RestoreSource;
  readonly choice: DiskChoice;
}

/** What a restore does, for the user. */
export interface Shown {
  readonly disks: readonly DiskStep[];
  readonly notes: readonly string[];
}

/** The dry run, which waits for the VM's lock. */
export async function planOnHost(cluster: Cluster, request: ApiRequest): Promise<RestoreVerdict> {
  return readAs("RestoreVerdict", (await cluster.dryRun(request, { timeoutMs: CHANGE_MS })).body);
}

export function shownIn({ disks, warnings }: RestoreVerdict): Shown {
  return { disks, notes: warnings.filter(({ field }) => field === NOTE_FIELD).map(({ message }) => message) };
}

export function showSteps({ err }: Context, { disks }: Shown): void {
  for (const step of disks) err.line(sanitize(`  ${stepText(step)}`));
}

/** Tells how to follow the copy of a live restore, unless it is over already. */
export async function showCopy(
  { context, cluster, choice }: Restore,
  vmName: string,
): Promise<void> {
  if (choice.live) await showBackgroundCopy(context, cluster, vmName);
}

export function showNotes({ err }: Context, { notes }: Shown): void {
  for (const note of notes) err.line(sanitize(`warning: ${note}`));
}
