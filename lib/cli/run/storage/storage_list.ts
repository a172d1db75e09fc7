// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { poolListView, printMissing } from "../../views/pool_list.ts";

/** `storage list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const hosts = await cluster.hosts();
  const wanted = input.string("host");
  const host = wanted === undefined ? undefined : (await cluster.findHost(wanted, hosts)).uuid;
  const { items, missing } = await cluster.storage({ host, path: input.string("path") });
  printMissing(context, missing);
  const hasLuns = items.some(({ guard }) => guard !== undefined);
  await context.printer.list(
    poolListView({ hostName: hostNames(hosts), now: context.now(), hasLuns }),
    items,
  );
  return ExitCode.ok;
}
