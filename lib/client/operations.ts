// SPDX-License-Identifier: GPL-2.0-or-later
import { problemError } from "../http/answer_error.ts";
import type { TrackedOperation } from "../model/api.gen.ts";
import type { VirtxError } from "../model/error.ts";
import { looseFields } from "../std/fields.ts";

/** A change that was requested, as in OperationGet. Missing texts are empty. */
export interface OperationItem extends Omit<TrackedOperation, "error"> {
  readonly by: string;
  readonly warning: string;
  /** Why it failed or was cancelled. */
  readonly error: VirtxError | undefined;
}

export function operationItem(
  { by = "", warning = "", error, ...operation }: TrackedOperation,
): OperationItem {
  return { ...operation, by, warning, error: problemError(error) };
}

/** What the results of VmUpdate, VmDelete and VmMigrate may say. The API has no schema for them. */
export function notesIn(result: unknown): {
  readonly warning: string | undefined;
  /** The UUID of the VM's new host. */
  readonly host: string | undefined;
  /** Until when deleted disks can be restored, UTC milliseconds. */
  readonly trashUntil: number | undefined;
  /** The entry of the trash that undoes a restore in place. */
  readonly undo: string | undefined;
} {
  const notes = looseFields(result);
  return {
    warning: notes.text("warning"),
    host: notes.text("host"),
    trashUntil: notes.object("trash").number("until"),
    undo: Object(result).trash?.undoes === true ? notes.object("trash").text("id") : undefined,
  };
}
