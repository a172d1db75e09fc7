// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells a remote what a VM has here, so that it can say what the VM would lose there. */
import { subjectOf } from "../../../../vm/associations/associations.ts";
import type { Freshness } from "../../../../vm/interfaces/hooks.ts";
import { ASSOCIATIONS_MAX } from "../../../../wire/associations.ts";
import { boundedLosses, type SourceReport } from "../../schema/losses.ts";
import type { Replication } from "../../schema/objects.ts";
import { isSameData } from "../../../../std/json.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import { lossesAtSource } from "./losses.ts";

export async function reportOf(site: Site, vm: string, freshness: Freshness): Promise<SourceReport> {
  const subject = subjectOf(vm, await site.hypervisor.definition(vm));
  const all = await site.associations.toRecord(subject, "switchover", freshness);
  // Only forwards can be that many, and they must not crowd out the other kinds.
  const sorted = [...Map.groupBy(all ?? [], ({ kind }) => kind).values()].sort((a, b) => a.length - b.length);
  const unknown = all ? [] : ["its source cannot tell whether it has high availability, jobs or forwards"];
  return {
    ...all && { associations: sorted.flat().slice(0, ASSOCIATIONS_MAX) },
    losses: boundedLosses([...await lossesAtSource(site, vm), ...unknown]),
  };
}

/** Keeps the answer of a cycle for the list of replicas. */
export async function recordLosses(site: Site, record: Replication, told: readonly string[]): Promise<void> {
  const losses = boundedLosses(told);
  if (!isSameData(losses, record.losses ?? [])) await replaceRecord(site, record, { losses });
}
