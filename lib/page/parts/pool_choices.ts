// SPDX-License-Identifier: GPL-2.0-or-later
import { amount } from "../../cli/output/human.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import type { Pool } from "../../model/api.gen.ts";
import { SHARED_ROOT } from "../../model/paths.ts";

export type Choices = readonly (readonly [value: string, text: string])[];

/** The pools of a host that can take something, by path. Backups need files. */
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
  return [...offered, ...use === "backup" ? [] : [...network, ...lvm]].map((pool) => {
    const { path, free } = pool;
    if (isRefused(pool)) return [path, `${path} (check failed)`];
    return [path, free === undefined ? path : `${path} (${amount(free)} free)`];
  });
}
