// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { hostsToAsk } from "../../../client/pool_files.ts";
import { isPool } from "../../../client/pools.ts";
import type { PoolItem } from "../../../client/storage.ts";
import type { TrashedOrphan } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { isBelow } from "../../../model/paths.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount, instantOrNull, nameList } from "../../output/human.ts";

/** The checked orphans of one pool. */
interface Planned {
  readonly uuid: string;
  readonly host: string;
  readonly items: readonly TrashedOrphan[];
}

/** `storage trash`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const now = input.flag("now");
  const plans = await plan(cluster, input);
  const all = plans.flatMap(({ items }) => items);
  const report = ({ path, files, size, entry, until }: TrashedOrphan, what: string): void =>
    context.printer.done(
      { name: path, files, size, trash: entry ?? null, trashuntil: instantOrNull(until ?? 0) },
      `${path}: ${what}`,
    );
  if (input.flag("dry-run")) {
    for (const item of all) report(item, now ? "would be deleted permanently" : "would go to the trash");
    return ExitCode.ok;
  }
  const names = nameList(all.map(({ path }) => ({ name: path })));
  const size = amount(all.reduce((sum, item) => sum + item.size, 0));
  const question = now ? `Delete ${names} (${size}) permanently?` : `Move ${names} (${size}) to the trash?`;
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  for (const { uuid, host, items } of plans) {
    const body = { files: items.map(({ path, id }) => ({ path, id })), host, now };
    for (const item of (await cluster.call("POST /storage/{uuid}/trash", { uuid, body })).items) {
      report(item, item.entry ? `in the trash; to undo: virtx trash restore ${item.entry}` : "deleted");
    }
  }
  return ExitCode.ok;
}

/** Makes a dry run in each pool, so that nothing moves if one disk is refused. */
async function plan(cluster: Cluster, input: Input): Promise<readonly Planned[]> {
  const pools = (await cluster.storage()).items.filter(isPool).sort((a, b) => b.name.length - a.name.length);
  const named = input.string("host");
  const only = named === undefined ? undefined : (await cluster.findHost(named)).uuid;
  const plans: Planned[] = [];
  for (const [pool, paths] of Map.groupBy(input.words("path"), (path) => poolOf(path, pools))) {
    const hosts = only ? [only] : hostsToAsk(pool);
    if (hosts.length > 1) {
      throw new VirtxError("invalid", `Each host has its own files in ${pool.name}; choose one with --host`);
    }
    const { uuid } = pool;
    const host = hosts[0] ?? "";
    const body = { files: paths.map((path) => ({ path })), host, now: input.flag("now") };
    const { items } = await cluster.call("POST /storage/{uuid}/trash?dry_run=true", { uuid, body });
    plans.push({ uuid, host, items });
  }
  return plans;
}

/** @param pools the longest path first */
function poolOf(path: string, pools: readonly PoolItem[]): PoolItem {
  const pool = pools.find(({ name }) => isBelow(path, name));
  if (pool) return pool;
  throw new VirtxError(
    "invalid",
    `"${path}" is in no pool; give its full path, as virtx storage files shows it`,
  );
}
