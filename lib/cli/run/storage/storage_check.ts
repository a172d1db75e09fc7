// SPDX-License-Identifier: GPL-2.0-or-later
import { findPool, isOfFiles } from "../../../client/pools.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { VERDICT_VIEW } from "../../views/pool_check.ts";

/** `storage check`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const all = (await cluster.storage()).items.filter((pool) => isOfFiles(pool) || inNetworkPool(pool.name));
  const wanted = input.argument("pool");
  // All at a time, so that a pool that hangs delays no other.
  const checks = (wanted === undefined ? all : [await findPool(cluster, wanted, all)]).map(async (
    { uuid, name: path },
  ) =>
    (await cluster.call("POST /storage/{uuid}/check", { uuid })).hosts.map((verdict) => ({
      ...verdict,
      path,
    }))
  );
  const verdicts = (await Promise.all(checks)).flat();
  await context.printer.list(VERDICT_VIEW, verdicts);
  return verdicts.every(({ verdict }) => verdict === "ok") ? ExitCode.ok : ExitCode.refused;
}
