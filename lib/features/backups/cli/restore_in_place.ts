// SPDX-License-Identifier: GPL-2.0-or-later
import { notesIn } from "../../../client/operations.ts";
import type { Named } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import type { DefinitionVerdict } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { NO_DISK, type StatedPair } from "../model/restore/in_place.ts";
import { changeEach, doEach } from "../../../cli/changes/bulk.ts";
import { carryOut, type Change, type ChangeOptions, warningOf } from "../../../cli/changes/change.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import { showVerdict, undoOf } from "../../../cli/changes/update.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import {
  planOnHost,
  type Restore,
  showCopy,
  type Shown,
  shownIn,
  showNotes,
  showSteps,
} from "./restore_plans.ts";
import type { Outcome } from "../../../cli/changes/outcome.ts";

interface Planned extends Shown {
  readonly request: Pick<Change, "method" | "path" | "body" | "ifMatch">;
  readonly verdict: DefinitionVerdict;
}

/** Shows which disk replaces which, asks, and has the host do exactly that. */
export async function restoreInPlace(restore: Restore, vm: Named): Promise<ExitCode> {
  const { context, input, cluster, source: { backup } } = restore;
  const bulk = { context, input, cluster, vms: [vm] };
  const pairs = input.strings("pair").map(readPair);
  let planned: Planned;
  try {
    planned = await plan(restore, vm, pairs);
  } catch (error) {
    if (input.flag("dry-run")) throw error;
    // Programs get the same document as for a refusal of the restore itself.
    return await doEach(bulk, () => Promise.reject(error));
  }
  const { request, disks, notes, verdict } = planned;
  const change: Change = {
    ...request,
    vm,
    title: `Restoring ${vm.name}`,
    done(result, warning) {
      const isWhole = disks.every(({ action }) => action === "replace" || action === "add");
      // An immediate answer has all warnings in its result, an operation only some.
      const more = warningOf(result).includes(warning) ? "" : `; ${warning}`;
      return `has ${isWhole ? "the" : "some"} disks of backup ${backup.name}${warningOf(result)}${more}` +
        undoOf(result);
    },
    details: (result) => ({ backup: backup.name, undo: notesIn(result).undo ?? null, disks, notes }),
    begun: "restoring",
  };
  const isAsked = !input.flag("yes") && !input.flag("dry-run");
  if (isAsked || !context.options.quiet) showSteps(context, planned);
  if (input.flag("dry-run") || isAsked && !verdict.fits) return showVerdict(context, verdict, change);
  showNotes(context, planned);
  const verb = input.flag("restart") ? "Power off and restore" : "Restore";
  const question = sanitize(`${verb} ${vm.name} from backup ${backup.name} as listed above?`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  const code = input.flag("live") || input.flag("restart")
    ? await doEach(bulk, (_vm, options) => restoreAndStart(change, options))
    : await changeEach(bulk, () => change);
  await showCopy(restore, vm.name);
  return code;
}

async function restoreAndStart(change: Change, options: ChangeOptions): Promise<Outcome> {
  const outcome = await carryOut({ ...change, hasSteps: true }, options);
  if (outcome.undone) {
    throw VirtxError.wrap(outcome.undone, `${change.vm.name} ${outcome.said}; but it is off`);
  }
  return outcome.state === "completed" ? { ...outcome, said: `started, and ${outcome.said}` } : outcome;
}

async function plan(
  { cluster, input, source, choice }: Restore,
  vm: Named,
  pairs: readonly StatedPair[],
): Promise<Planned> {
  const restoring = (plan?: string) =>
    requestFor("POST /vms/{uuid}/restore", {
      uuid: vm.uuid,
      body: {
        backup: source.backup.name,
        ...choice,
        pairs,
        plan,
        restart: input.flag("restart") || undefined,
      },
    });
  const verdict = await planOnHost(cluster, restoring());
  return { ...shownIn(verdict), verdict, request: restoring(verdict.plan) };
}

/** @throws VirtxError invalid */
function readPair(text: string): StatedPair {
  const [, saved, present] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (saved !== undefined && present !== undefined) {
    return { saved, present: present === NO_DISK ? "" : present };
  }
  throw new VirtxError(
    "invalid",
    `--pair must be a disk of the backup, "=", and a disk of the VM or ${NO_DISK}; not ${
      JSON.stringify(text)
    }`,
  );
}
