// SPDX-License-Identifier: GPL-2.0-or-later
import { amount } from "../../cli/output/human.ts";
import { healthWord } from "../../cli/views/pool_words.ts";
import { ask } from "../live/api.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import type { Pool } from "../../model/api.gen.ts";
import { SHARED_ROOT } from "../../model/paths.ts";

export type Choices = readonly (readonly [value: string, text: string])[];

/** The paths of all file pools, also of those that take no disks. Other hosts may be slow to answer. */
export function usePoolPaths(host: string): readonly string[] {
  const lists = [useJson("GET /storage", { query: { host } }), useJson("GET /storage", {})];
  return lists.flatMap(({ value }) => value?.items.map(({ path }) => path) ?? []);
}

/** The pools of a host that can take something. Backups need files, and their default comes first. */
export function usePoolChoices(host: string | undefined, use: "backup" | "copy" | "empty"): Choices {
  const { items = [], network = [], lvm = [] } =
    useJson("GET /storage", host ? { query: { host } } : undefined).value ?? {};
  const mustBeShared = use === "backup" && cluster.hosts.size > 1 &&
    cluster.link.user?.scope?.limits?.disk !== undefined;
  const files = items.filter(({ kind, path }) => !mustBeShared || kind !== "local" || path === SHARED_ROOT);
  // Forms fall back to /vms, so it stays in the list and says why it will be refused.
  const isRefused = ({ failed_check: failed }: Pool): boolean =>
    use !== "backup" && failed?.refuses_disks === true;
  const offered = files.filter((pool) => !isRefused(pool) || pool.path === SHARED_ROOT)
    .filter((pool) => use === "backup" || !pool.backups_only);
  const pools = use === "backup" ? bestForBackupsFirst(offered) : [...offered, ...network, ...lvm];
  return pools.map((pool) => isRefused(pool) ? [pool.path, `${pool.path} (check failed)`] : choiceOf(pool));
}

/** The pools of the cluster that can take backups, their default first. */
export async function backupPoolChoices(): Promise<Choices> {
  return bestForBackupsFirst((await ask("GET /storage")).items).map(choiceOf);
}

export function defaultPoolOf(choices: Choices): string {
  return choices[0]?.[0] ?? SHARED_ROOT;
}

/** A working pool that is only for backups, or else /vms. Any other may be meant for disks. */
function bestForBackupsFirst(pools: readonly Pool[]): readonly Pool[] {
  const rankOf = (pool: Pool): number =>
    pool.backups_only && isWorking(pool) ? -(pool.free ?? 0) : pool.path === SHARED_ROOT ? 1 : 2;
  return pools.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** A pool that is gone keeps its last free space, so that says nothing. */
function isWorking({ hosts }: Pool): boolean {
  return hosts.some(({ health }) => health === "ok");
}

function choiceOf(pool: Pool): Choices[number] {
  const { path, free, health } = pool;
  if (!isWorking(pool)) return [path, `${path} (${healthWord(health)})`];
  return [path, free === undefined ? path : `${path} (${amount(free)} free)`];
}
