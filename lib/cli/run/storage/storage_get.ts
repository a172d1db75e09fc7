// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { directoryOf } from "../../../client/directory.ts";
import { findPool, isPool } from "../../../client/pools.ts";
import { leaseKeys } from "../../../client/leases.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { hostsToAsk } from "../../../client/pool_files.ts";
import { type PoolItem, poolItem } from "../../../client/storage.ts";
import type { PoolHistory } from "../../../model/api.gen.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { instantOrNull } from "../../output/human.ts";
import { forecastText } from "../../views/forecast.ts";
import { poolText } from "../../views/pool_details.ts";
import { poolListView, printMissing } from "../../views/pool_list.ts";

/** The history is on /vms, and this command has to answer while that hangs. */
const FORECAST_MS = 2_000;
const PARALLEL = 16;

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
  const view = poolListView(o);
  const trend = isPool(pool) ? await trendOf(cluster, pool) : undefined;
  const { growth = null, full = 0 } = trend?.forecast ?? {};
  const forecast = trend && forecastText(trend.forecast, o.now);
  await printer.one(
    { ...view, record: (item) => ({ ...view.record(item), growth, full: instantOrNull(full) }) },
    pool,
    async () => poolText(pool, { ...o, leases: await leaseKeys(cluster), paused, forecast, printer }),
  );
  return ExitCode.ok;
}

/** Of a local pool, that of the host where it will be full first. Undefined if no host tells. */
async function trendOf(cluster: Cluster, pool: PoolItem): Promise<Pick<PoolHistory, "forecast"> | undefined> {
  const trends = await mapConcurrently(PARALLEL, hostsToAsk(pool), (host) => {
    const input = { uuid: pool.uuid, query: { range: "hour", host }, timeoutMs: FORECAST_MS };
    return ifAnswered(cluster.call("GET /storage/{uuid}/history", input));
  });
  const fullAt = ({ forecast }: PoolHistory): number => forecast?.full ?? Number.MAX_VALUE;
  return trends.filter((trend) => trend !== undefined).sort((a, b) => fullAt(a) - fullAt(b))[0];
}
