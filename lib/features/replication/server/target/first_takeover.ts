// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans the switchover of a VM of which no data has arrived, so that a refusal does not cost a full copy. */
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { orRefusal, VirtxError } from "../../../../model/error.ts";
import { formatSize } from "../../../../model/sizes.ts";
import type { Point } from "../../model/points.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import type { AnnouncedDisk } from "../../schema/protocol.ts";
import { requireOpenPool, type Site } from "../common/site.ts";
import { inFormerPools } from "./arriving_disks.ts";
import { departureOf, planPromotion, type PromotionPlan } from "./definition.ts";
import { requireDefinition } from "./receiver.ts";
import type { ReplicaStore } from "./store.ts";

export interface ForeseenTakeover {
  readonly record: Replication;
  readonly point: Point;
  readonly plan: PromotionPlan;
  /** The definition of that point. */
  readonly sent: string;
}

interface Announcement extends Pick<Replication, "vm" | "generation" | "settings"> {
  readonly xml: string;
  readonly disks: readonly AnnouncedDisk[];
}

/**
 * Plans the promotion of the point that the first cycle would make. Stores nothing.
 * @param stored this cluster's record of that UUID
 * @throws VirtxError conflict, invalid
 */
export async function planFirstTakeover(
  site: Site,
  store: ReplicaStore,
  remote: Remote,
  stored: Replication | undefined,
  { vm, generation, settings, xml, disks: announced }: Announcement,
): Promise<ForeseenTakeover> {
  if (stored ? stored.remote !== remote.id : site.inventory.vm(vm) !== undefined) {
    throw new VirtxError("conflict", `it has another VM or replica with the UUID ${vm}`);
  }
  requireDefinition(vm, new TextEncoder().encode(xml));
  const { name } = parseDomainXml(xml).def;
  const record = {
    vm,
    name,
    remote: remote.id,
    role: "replica",
    generation,
    settings,
    isArmed: false,
  } as const;
  const disks = inFormerPools(site, announced, await departureOf(site, record))
    .map(({ pool = remote.pool, usedMiB = 0, ...disk }) => ({
      ...disk,
      pool,
      usedMiB,
      files: [],
      basis: "",
    }));
  // Zeros are not sent, so the sizes are upper bounds and no reason to refuse.
  const doubts: string[] = [];
  for (const [pool, inPool] of Map.groupBy(disks, ({ pool }) => pool)) {
    await store.requirePool(pool);
    await requireOpenPool(site, pool);
    // A copy that has begun holds its room already.
    const lack = !stored && await orRefusal(store.requirePool(pool, usedMiBOf(inPool)));
    if (lack) doubts.push(`its disks may not fit at the remote: ${lack.message}`);
  }
  if (remote.quota > 0 && usedMiBOf(disks) > remote.quota) {
    doubts.push(`its disks may not fit into the remote's quota of ${formatSize(remote.quota)}`);
  }
  const point = { id: crypto.randomUUID(), taken: site.clock(), disks, state: { xml: "" } };
  const plan = await planPromotion(site, { definition: () => Promise.resolve(xml) }, record, point, {
    isSwitchover: true,
    latestXml: xml,
  });
  return { record, point, plan: { ...plan, warnings: [...doubts, ...plan.warnings] }, sent: xml };
}

function usedMiBOf(disks: readonly { readonly usedMiB: number }[]): number {
  return disks.reduce((sum, { usedMiB }) => sum + usedMiB, 0);
}
