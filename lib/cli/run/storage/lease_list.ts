// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../../client/directory.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { leaseListView, leasesByVm } from "../../views/lease_list.ts";

/** `lease list`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [directory, { objection, items }] = await Promise.all([
    directoryOf(cluster),
    cluster.call("GET /leases"),
  ]);
  const { format, quiet } = context.options;
  if (objection && !quiet) {
    context.err.line(`The queried host cannot use leases: ${sanitize(objection)}.`);
  }
  if (items.length === 0 && isForPeople(format) && !quiet) context.err.line("No leases.");
  else await context.printer.list(leaseListView(directory), leasesByVm(items, directory));
  return ExitCode.ok;
}
