// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../client/directory.ts";
import { haOfVm } from "../../client/ha.ts";
import { pauseReasons } from "../../client/pause_reasons.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { haVmRecord } from "../views/ha_status.ts";
import { printMigration } from "../views/migration.ts";
import { vmRecord, vmText } from "../views/vm_details.ts";
import { vmListView } from "../views/vm_list.ts";

/** `vm get`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { hostName, ...item } = await findVm(cluster, input.required("vm"));
  const { printer } = context;
  const now = context.now();
  if (input.flag("state")) {
    const why = await pauseReasons(cluster, [item]);
    await printer.list(vmListView({ hostName, now, why }), [item]);
  } else if (input.flag("migration")) {
    await printMigration(context, item, await cluster.migration(item.uuid), hostName);
  } else {
    const [details, ha] = await Promise.all([cluster.vm(item.uuid), haOfVm(cluster, item.uuid)]);
    await printer.one(
      {
        name: ({ def }) => def.name,
        record: (vm) => ({ ...vmRecord(vm, hostName), ha: ha ? haVmRecord(ha) : null }),
      },
      details,
      (vm) => vmText(vm, { hostName, now, printer, ha }),
    );
  }
  return ExitCode.ok;
}
