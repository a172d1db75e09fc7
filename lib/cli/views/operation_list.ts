// SPDX-License-Identifier: GPL-2.0-or-later
import type { OperationList } from "../../client/cluster.ts";
import type { Directory } from "../../client/directory.ts";
import type { OperationItem } from "../../client/operations.ts";
import { operationVmNames } from "../../client/vms.ts";
import { operationWord } from "../../client/words.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Style } from "../output/colours.ts";
import { age, elapsed, instantOrNull } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";
import { END_OPERATION } from "../../model/guest_end.ts";
import { isAboutVm, objectsText } from "../../model/operation.ts";

/** How many objects of an operation fit into a row. */
const NAMED_MAX = 2;

/** Prints operations, and on standard error the hosts whose operations are missing. */
export async function printOperations(
  context: Context,
  { items, missing }: OperationList,
  directory: Directory,
): Promise<ExitCode> {
  for (const { name, reason } of missing) {
    context.err.line(`The operations of host ${sanitize(name)} are missing: ${sanitize(reason)}`);
  }
  if (items.length === 0 && context.options.format.kind === "table" && !context.options.quiet) {
    context.err.line("No operations.");
  } else await context.printer.list(operationListView(directory, context), items);
  return ExitCode.ok;
}

/** Operations as `operation list` prints them. */
function operationListView(directory: Directory, context: Context): View<OperationItem> {
  const now = context.now();
  const vmName = operationVmNames(directory);
  const { hostName } = directory;
  return {
    name: ({ id }) => id,
    columns: [
      // The first 14 characters of an id are the same for all operations of a host.
      { heading: "ID", text: ({ id }) => id, minWidth: 19 },
      {
        heading: "OPERATION",
        text: ({ op, action }) => action ?? operationWord(op),
        minWidth: 9,
        spare: 1,
      },
      {
        heading: "VM",
        text: (operation) =>
          isAboutVm(operation) ? vmName(operation) : objectsText(operation, NAMED_MAX) || "-",
        minWidth: 8,
        spare: 2,
      },
      { heading: "HOST", text: ({ host }) => hostName(host), minWidth: 8, spare: 4 },
      {
        heading: "STATE",
        text: ({ state }) => state,
        style: ({ state }) => operationStyle(state),
        minWidth: 5,
      },
      { heading: "AGO", text: ({ started }) => age(started, now), right: true, spare: 3 },
      { heading: "TOOK", text: (operation) => tookText(operation, now), right: true, spare: 5 },
      { heading: "BY", text: ({ by }) => by, minWidth: 5, spare: 6 },
      {
        heading: "WHY",
        text: whyText,
        minWidth: 12,
        wraps: true,
      },
    ],
    record: (operation) => operationRecord(operation, directory),
  };
}

function whyText({ op, error, warning, progress }: OperationItem): string {
  if (error) return error.message;
  if (progress?.waitsfor) return `waiting for ${progress.waitsfor}`;
  return op === END_OPERATION ? warning : "-";
}

/** An operation, for programs. */
export function operationRecord(
  operation: OperationItem,
  directory: Directory,
): Readonly<Record<string, unknown>> {
  return {
    id: operation.id,
    op: operation.op,
    action: operation.action ?? operationWord(operation.op),
    vm: operationVmNames(directory)(operation),
    vmname: operationVmNames(directory)(operation),
    vmuuid: operation.vm,
    effects: operation.effects ?? [],
    objects: operation.objects ?? null,
    objectcount: operation.objectcount ?? null,
    route: operation.route ?? null,
    host: directory.hostName(operation.host),
    hostuuid: operation.host,
    state: operation.state,
    started: instantOrNull(operation.started),
    ended: instantOrNull(operation.ended),
    by: operation.by === "" ? null : operation.by,
    error: operation.error?.message ?? null,
    warning: operation.warning === "" ? null : operation.warning,
    progress: operation.progress ? { ...operation.progress, target: undefined } : null,
    result: operation.result ?? null,
  };
}

export function operationStyle(state: OperationItem["state"]): Style | undefined {
  if (state === "failed") return "red";
  return state === "completed" ? "green" : "yellow";
}

/** How long an operation took, or has taken until now. */
export function tookText({ started, ended }: OperationItem, now: number): string {
  return elapsed((ended > 0 ? ended : now) - started);
}
