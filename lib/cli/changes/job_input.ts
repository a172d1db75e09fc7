// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the flags of ../commands/jobs.ts. Omitted ones are undefined. */
import type { Cluster } from "../../client/cluster.ts";
import { directoryOf, findVm } from "../../client/directory.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";
import { KEEP_PERIODS } from "../../model/storage/retention.ts";
import type { Input } from "../core/input.ts";
import { countOf } from "../output/units.ts";
import { eitherFlag } from "./either_flag.ts";
import { selectorOf } from "./stored_selector.ts";

type Settings<Key extends keyof ScheduledJob> = { readonly [K in Key]: ScheduledJob[K] | undefined };

export function retentionIn(input: Input): Settings<"keep" | "timezone"> {
  const counts = KEEP_PERIODS.filter((period) => input.flag(`keep-${period}`))
    .map((period) => [period, countOf(input.string(`keep-${period}`), `--keep-${period}`)]);
  return {
    keep: counts.length > 0 ? Object.fromEntries(counts) : undefined,
    timezone: input.string("timezone"),
  };
}

/** Names replace the selector, unless both are given. */
export async function coverageIn(
  input: Input,
  cluster: Cluster,
): Promise<Settings<"selector" | "only" | "exclude" | "schedule" | "enabled">> {
  const isAll = eitherFlag(input, "all", "selector");
  const isByName = eitherFlag(input, "vm", "all") === true;
  return {
    selector: isAll === false
      ? await selectorOf(await directoryOf(cluster), input.strings("selector").join(","))
      : isAll || isByName
      ? {}
      : undefined,
    only: isByName ? await uuidsOf(input.strings("vm"), cluster) : undefined,
    exclude: input.flag("exclude")
      ? await uuidsOf(input.strings("exclude").filter((vm) => vm !== "none"), cluster)
      : undefined,
    schedule: input.string("schedule"),
    enabled: eitherFlag(input, "enable", "disable"),
  };
}

export async function uuidsOf(vms: readonly string[], cluster: Cluster): Promise<readonly string[]> {
  return await Array.fromAsync(vms, async (vm) => (await findVm(cluster, vm)).uuid);
}
