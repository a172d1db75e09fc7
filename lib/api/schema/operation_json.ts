// SPDX-License-Identifier: GPL-2.0-or-later
import { problemOf } from "../../http/problem.ts";
import { toError, type TrackedOperation } from "../../vm/operations/operation_record.ts";
import type { TrackedOperationJson } from "../../wire/operations.ts";
import { refusedVm, remediesFor, suggestionsIn } from "../../model/remedies/suggestions.ts";
import { messageAt } from "../../model/message.ts";
import type { Problem } from "../../wire/problem.ts";

/** Converts an operation to JSON, with its error as problem details. */
export function toOperationJson({ error, ...operation }: TrackedOperation): TrackedOperationJson {
  return {
    ...operation,
    error: error && withRemedies(problemOf(toError(error), `urn:virtx:operation:${operation.id}`), operation),
    result: operation.result,
  };
}

function withRemedies(problem: Problem, { op, vm }: Pick<TrackedOperation, "op" | "vm">): Problem {
  const detail = messageAt(problem, "detail");
  const subject = /^(Vm(?!Batch|Create)|Snapshot)/.test(op) ? refusedVm(detail, vm) : undefined;
  const remedies = remediesFor("admin", suggestionsIn(detail, subject));
  return remedies.length > 0 ? { ...problem, remedies } : problem;
}
