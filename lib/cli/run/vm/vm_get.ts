// SPDX-License-Identifier: GPL-2.0-or-later
import { findVm } from "../../../client/directory.ts";
import { guestIfKnown, metricsIfKnown } from "../../../client/guest.ts";
import { pauseReasons } from "../../../client/pause_reasons.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { Runstate } from "../../../model/enums.ts";
import { reachableAddresses } from "../../../model/guest.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { instantOrNull } from "../../output/human.ts";
import { printMigration } from "../../views/migration.ts";
import { vmRecord, vmText } from "../../views/vm_details.ts";
import { vmListView } from "../../views/vm_list.ts";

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
    await printMigration(
      context,
      item,
      await cluster.call("GET /vms/{uuid}/runstate/migrate", { uuid: item.uuid }),
      hostName,
    );
  } else {
    const [details, guest, metrics, extras] = await Promise.all([
      cluster.vm(item.uuid),
      item.runstate === Runstate.running ? guestIfKnown(cluster, item.uuid) : undefined,
      [...OFF, Runstate.none].includes(item.runstate) ? undefined : metricsIfKnown(cluster, item.uuid),
      Promise.all(context.vmDetailSources.map((read) => read(cluster, item.uuid, now))),
    ]);
    const addresses = guest && reachableAddresses(guest.interfaces, details.def.nets.map(({ mac }) => mac));
    await printer.one(
      {
        name: ({ def }) => def.name,
        record: (vm) => ({
          ...vmRecord(vm, hostName),
          addresses: addresses ?? null,
          metrics: metrics ? { ...metrics, upsince: instantOrNull(metrics.upsince ?? 0) } : null,
          ...Object.fromEntries(extras.flatMap(({ record }) => Object.entries(record))),
        }),
      },
      details,
      (vm) =>
        vmText(vm, {
          hostName,
          now,
          printer,
          addresses,
          metrics,
          extraLines: extras.flatMap(({ lines }) => lines),
        }),
    );
  }
  return ExitCode.ok;
}
