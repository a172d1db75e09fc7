// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../client/directory.ts";
import { operationVmNames } from "../../client/vms.ts";
import { objectsText } from "../../model/operation.ts";
import { operationWord } from "../../client/words.ts";
import { selectOperations } from "../changes/select.ts";
import { Tracker } from "../changes/tracker.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { shortFailure } from "../core/failure.ts";
import type { Input } from "../core/input.ts";
import { isForPeople } from "../output/format.ts";
import { sanitize } from "../output/sanitize.ts";
import { operationRecord } from "../views/operation_list.ts";

/** `operation wait`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [directory, ids] = await Promise.all([
    directoryOf(cluster),
    selectOperations(cluster, input.words("operation")),
  ]);
  const nameOf = operationVmNames(directory);
  let failed = 0;
  await using tracker = await Tracker.start(context, cluster, directory.vms.map(({ name }) => name));
  await Promise.all(ids.map(async (id) => {
    let operation = await cluster.operation(id);
    const { op } = operation;
    const title = `${operationWord(op)} of ${objectsText(operation, 2) || nameOf(operation)}`;
    try {
      operation = await tracker.track(title, (task) => tracker.complete(id, task));
      if (isForPeople(context.options.format) && !context.options.quiet) {
        const warning = operation.warning ? `; ${sanitize(operation.warning)}` : "";
        tracker.print(`${id}: ${title} completed${warning}`);
      }
    } catch (error) {
      if (context.signal.aborted) throw error;
      failed++;
      operation = await cluster.operation(id).catch(() => operation);
      if (ids.length === 1) throw error;
      tracker.printError(`${id}: ${title}: ${shortFailure(error)}`);
    } finally {
      context.printer.collect({ name: () => id, record: () => operationRecord(operation, directory) }, [id]);
    }
  }));
  return failed > 0 ? ExitCode.refused : ExitCode.ok;
}
