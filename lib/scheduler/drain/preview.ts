// SPDX-License-Identifier: GPL-2.0-or-later
/** The dry run of a drain: the real {@link Evacuation}, on a host that only pretends to move its VMs. */
import type { Drain, DrainedVm, DrainOptions } from "../../model/cluster/drain.ts";
import { Evacuation } from "./evacuation.ts";
import { type DrainRecord, Job } from "./job.ts";
import type { DrainedHost } from "./ports.ts";
import { type PlacementFacts, simulatedHost } from "./simulated_host.ts";

/**
 * The outcome that each VM of a host would have, in the order of a drain. Whether a guest writes too fast or
 * ignores its power button only shows later.
 */
export async function preview(
  host: DrainedHost,
  facts: PlacementFacts,
  options: DrainOptions,
): Promise<DrainedVm[]> {
  const entries = new Map<string, DrainedVm>();
  const record: DrainRecord = {
    get drain(): Drain {
      const vms = [...entries.values()];
      return { phase: "draining", options, by: "", started: 0, ended: 0, bringback: false, problem: "", vms };
    },
    put(...vms) {
      for (const entry of vms) entries.set(entry.vm, entry);
      return Promise.resolve();
    },
  };
  await new Evacuation(new Job(simulatedHost(host, facts), record, new AbortController().signal)).run();
  return Array.from(entries.values(), (entry) => ({ ...entry, interrupted: false }));
}
