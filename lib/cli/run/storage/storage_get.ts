// SPDX-License-Identifier: GPL-2.0-or-later
import { directoryOf } from "../../../client/directory.ts";
import { findPool } from "../../../client/pools.ts";
import { leaseKeys } from "../../../client/leases.ts";
import { poolItem } from "../../../client/storage.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { poolText } from "../../views/pool_details.ts";
import { poolListView, printMissing } from "../../views/pool_list.ts";

/** `storage get`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [directory, { items, paused, missing }] = await Promise.all([
    directoryOf(cluster),
    cluster.storage(),
  ]);
  const found = await findPool(cluster, input.required("pool"), items);
  const pool = inNetworkPool(found.name)
    ? poolItem(await cluster.call("GET /storage/{uuid}", { uuid: found.uuid }))
    : found;
  printMissing(context, missing);
  const { printer } = context;
  const o = { ...directory, now: context.now() };
  await printer.one(
    poolListView(o),
    pool,
    async () => poolText(pool, { ...o, leases: await leaseKeys(cluster), paused, printer }),
  );
  return ExitCode.ok;
}
