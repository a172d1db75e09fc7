// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { directoryOf } from "../../../client/directory.ts";
import { hostsToAsk, isPerHost } from "../../../client/pool_files.ts";
import { findPool, isPool } from "../../../client/pools.ts";
import type { PoolItem } from "../../../client/storage.ts";
import type { PoolFile } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { POOL_FILES_PAGE_MAX } from "../../../model/storage/pool_file.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { type ListedFile, poolFileView } from "../../views/pool_files.ts";

/** `storage files`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const limit = limitOf(input.string("limit"));
  const cluster = await context.cluster();
  const [directory, { items }] = await Promise.all([directoryOf(cluster), cluster.storage()]);
  const ref = input.argument("pool");
  const pools = ref === undefined ? items.filter(isPool) : [await findPool(cluster, ref, items)];
  if (!pools.every(isPool)) throw new VirtxError("invalid", `${ref} is a LUN, which has no files`);
  const named = input.string("host");
  const only = named === undefined ? undefined : (await cluster.findHost(named)).uuid;
  const places = pools.flatMap((pool) => (only ? [only] : hostsToAsk(pool)).map((host) => ({ pool, host })));
  const filter = { kind: input.strings("kind").join(",") || undefined, search: input.string("search") };

  let files: readonly ListedFile[] = [];
  let code: ExitCode = ExitCode.ok;
  for (const { pool, host } of places) {
    try {
      const found = await filesOf(cluster, pool, { ...filter, host }, limit);
      const own = isPerHost(pool) ? host : undefined;
      files = files.concat(found.map((file) => ({ ...file, pool: pool.name, host: own })));
    } catch (error) {
      if (!(error instanceof VirtxError) || places.length === 1 || error.kind === "denied") throw error;
      context.err.line(sanitize(`${pool.name} is left out: ${error.message}`));
      code = ExitCode.refused;
    }
  }
  const shown = files.toSorted((a, b) => b.size - a.size).slice(0, limit);
  await context.printer.list(poolFileView(directory, context.now(), shown), shown);
  return code;
}

function limitOf(text: string | undefined): number {
  if (text === undefined) return Infinity;
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new VirtxError("invalid", "--limit must be a whole number from 1 on");
}

/** Has the pool scanned, and reads that scan page by page. */
async function filesOf(
  cluster: Cluster,
  { uuid }: PoolItem,
  filter: Readonly<Record<"host" | "kind" | "search", string | undefined>>,
  most: number,
): Promise<readonly PoolFile[]> {
  let files: readonly PoolFile[] = [];
  let scanned = 0;
  for (let isFirst = true;; isFirst = false) {
    const limit = Math.min(most - files.length, POOL_FILES_PAGE_MAX);
    const query = { ...filter, limit, offset: files.length, refresh: isFirst || undefined };
    const { items, total, scanning, ts } = await cluster.call("GET /storage/{uuid}/files", { uuid, query });
    if (files.length > 0 && ts !== scanned) files = []; // pages of two scans do not fit together
    else if (!scanning || files.length > 0) {
      files = files.concat(items);
      scanned = ts;
      if (files.length >= Math.min(total, most)) return files;
    }
  }
}
